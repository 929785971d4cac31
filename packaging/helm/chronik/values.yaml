# The number of nodes. Scale by changing this value, not with `kubectl scale`. Before you lower it, remove the nodes
# with the highest ids from the cluster.
replicas: 3

image:
  # Required. Build the image from packaging/Dockerfile and push it to your registry.
  repository: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets with credentials for the registry.
  pullSecrets: []

storage:
  size: 20Gi
  # Empty selects the default storage class.
  className: ""

# Broker settings by their Kafka names, such as `num.partitions: 6`. They are stored in a Secret.
config: {}
# Broker settings from your own Secrets, such as `ssl.keystore.password: {name: my-secret, key: password}`. The
# node reads them from files when it starts.
secretConfig: {}
# The name of a Secret of type kubernetes.io/tls with the certificate for clients. Nodes reload it when it is renewed.
tlsSecret: ""
# Names of Secrets to mount at /etc/chronik-secrets/NAME, for keystores and truststores.
secretMounts: []
# The protocol of the Kafka listener and the HTTP ports: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.
securityProtocol: PLAINTEXT

# The Secret with which nodes authenticate each other. Without a name, the chart generates one. Set a name if you
# deploy the output of `helm template`, as Argo CD does, because each rendering would generate a different value.
raftSecret:
  name: ""
  key: secret
# A second secret that nodes accept while you replace the first.
previousRaftSecret:
  name: ""
  key: secret

# RollingUpdate replaces one pod at a time. With OnDelete, a change reaches a pod only when you delete it.
updateStrategy: RollingUpdate
# Pods that are created while this is true run no node, so that you can restore or recover their volumes with
# `kubectl exec`. It implies OnDelete.
maintenance: false
# The chart rejects an upgrade while a pod is not ready, if it would drop a node that has not been removed, or if the new
# image cannot work with the running nodes. It skips these checks for the revision of the release with this number.
skipChecksAtRevision: 0

# When a pod on an empty volume regains its vote: never, safe or always.
autoReadmit: safe
# How long a terminating pod waits for `health --safe-to-stop` before it stops anyway. No kubectl command can end a wait
# that has begun. 0 disables the wait.
stopWaitSeconds: 600

ports:
  kafka: 9092
  raft: 5001
  metrics: 9404
  # A loopback listener for `chronik-server health`, used unless securityProtocol is PLAINTEXT.
  health: 9099

schemaRegistry:
  enabled: false
  port: 8081

# The web UI listens on the pod's loopback address; reach it with `kubectl port-forward`.
webUi:
  enabled: false
  port: 8080

disruptionBudget:
  enabled: true

monitoring:
  # A PodMonitor and a PrometheusRule, which require the Prometheus Operator.
  podMonitor: false
  alerts: false
  # A ConfigMap for the dashboard sidecar of Grafana.
  dashboard: false
  # Labels by which Prometheus selects these objects.
  labels: {}
  # Further fields of the PodMonitor's endpoint, such as interval, basicAuth and tlsConfig.
  endpoint: {}

# A node gets the memory limit as CHRONIK_MEMORY_LIMIT, and stays within it.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Replaces the default, which prefers a different machine and zone for each pod.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []

clusterDomain: cluster.local
# Use "::" in an IPv6 cluster.
bindAddress: 0.0.0.0
