# TLS, SASL and ACLs for clients. For a release named chronik, create these Secrets first:
#
# - chronik-tls, of type kubernetes.io/tls, as cert-manager issues it. The certificate must name the bootstrap Service
#   and *.chronik-nodes.NAMESPACE.svc.cluster.local.
# - chronik-users, whose key jaas has a line such as:
#   org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="change-me";
securityProtocol: SASL_SSL
tlsSecret: chronik-tls
config:
  sasl.enabled.mechanisms: SCRAM-SHA-512,PLAIN
  authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  super.users: User:admin
secretConfig:
  listener.name.clients.plain.sasl.jaas.config: {name: chronik-users, key: jaas}
