//! Tests of configurations that were written for Apache Kafka: properties files, variables and KRaft settings.

use std::path::Path;

use super::*;
use crate::check_kafka_key;
use crate::table::format_settings_table;

const KRAFT: &str = "process.roles=broker,controller\nnode.id=2\ncontroller.listener.names=CONTROLLER\n\
    controller.quorum.voters=1@a:9093,\\\n  2@b:9093, 3@c:9093\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n";
const JAAS: &str =
    "KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"tiger\"; };";

struct Outcome {
    settings: Option<Settings>,
    warnings: String,
    errors: String,
}

impl Outcome {
    #[track_caller]
    fn settings(&self) -> &Settings {
        self.settings.as_ref().unwrap_or_else(|| panic!("{}", self.errors))
    }

    #[track_caller]
    fn value(&self, name: &str) -> Option<&str> {
        self.settings().kafka_config.get(name).map(|entry| entry.value.as_str())
    }

    #[track_caller]
    fn assert_warns(&self, text: &str) {
        assert!(self.warnings.contains(text), "{}", self.warnings);
    }

    #[track_caller]
    fn assert_rejected(&self, text: &str) {
        assert!(self.settings.is_none() && self.errors.contains(text), "{}", self.errors);
    }
}

/// Resolves `variables`, which are `NAME=value` words, and a file. The names of directories determine their contents,
/// and each word `MOUNT=path` adds a mount point.
fn resolve_file(name: &str, file: &str, variables: &str, flags: &[(&'static str, &str)]) -> Outcome {
    let pairs = variables.split_whitespace().filter_map(|word| word.split_once('='));
    let (settings, findings) = Settings::resolve(&ConfigInputs {
        flags: &flags.iter().map(|(name, text)| (*name, (*text).to_owned())).collect(),
        environment: &pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        file: (!file.is_empty()).then_some((name, file)),
        cores: 2,
        check_kafka_key: &check_kafka_key,
        host_name: "machine",
        inspect: &|directory| match directory.to_str() {
            Some("/earlier") => DirectoryContents::EarlierNode,
            Some("/current" | "/tmp/kraft-combined-logs") => DirectoryContents::Node,
            Some("/kafka") => DirectoryContents::ApacheKafka,
            _ => DirectoryContents::Nothing,
        },
        read_file: &|path| match path.file_name().and_then(|name| name.to_str()) {
            Some("mounts") => Ok(variables
                .split_whitespace()
                .filter_map(|word| Some(format!("none {} tmpfs rw 0 0\n", word.strip_prefix("MOUNT=")?)))
                .collect()),
            Some("jaas.conf") => Ok(JAAS.to_owned()),
            Some("password") => Ok("tiger\n".to_owned()),
            Some("values") => Ok("count = 7\n".to_owned()),
            _ => Err("no such file".to_owned()),
        },
    });
    let text =
        |found: &[crate::findings::Finding]| found.iter().map(|finding| format!("{finding}\n")).collect();
    Outcome { settings, warnings: text(&findings.warnings), errors: text(&findings.errors) }
}

fn resolve(properties: &str, variables: &str) -> Outcome {
    resolve_file("server.properties", properties, variables, &[])
}

#[test]
fn image_uses_a_volume_at_the_default_path_of_a_kafka_image() {
    let in_image = |words: &str| resolve("", &format!("CHRONIK_DEFAULT_DATA_DIR=/image MOUNT=/ {words}"));
    for (words, directory, warning) in [
        ("MOUNT=/var/lib/kafka/data", "/var/lib/kafka/data", ""),
        ("MOUNT=/bitnami/kafka", "/bitnami/kafka/data", ""),
        ("MOUNT=/bitnami MOUNT=/tmp/kraft-combined-logs", "/tmp/kraft-combined-logs", ""),
        ("MOUNT=/tmp MOUNT=/var/lib MOUNT=/bitnami/kafka/config", "/image", ""),
        ("MOUNT=/var/lib/kafka STATE_DIRECTORY=/image", "/image", ""),
        (
            "MOUNT=/bitnami CHRONIK_DEFAULT_DATA_DIR=/current CHRONIK_DATA_DIR=/current",
            "/current",
            "is not used",
        ),
        ("MOUNT=/bitnami KAFKA_LOG_DIRS=/other", "/other", "the volume for /bitnami/kafka/data is not used"),
    ] {
        let outcome = in_image(words);
        assert_eq!(outcome.settings().data_dir.value.to_str(), Some(directory), "{words}");
        assert_eq!(outcome.warnings.is_empty(), warning.is_empty(), "{words}: {}", outcome.warnings);
        outcome.assert_warns(warning);
    }
    in_image("MOUNT=/bitnami MOUNT=/var/lib/kafka").assert_rejected("select one with CHRONIK_DATA_DIR");
    in_image("MOUNT=/bitnami CHRONIK_DEFAULT_DATA_DIR=/current")
        .assert_rejected("move the data to /bitnami/kafka/data");
}

#[test]
fn kraft_settings_give_the_node_its_id_peers_and_listeners() {
    let variables = "KAFKA_CFG_NODE_ID=2 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER \
        KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093 \
        KAFKA_INITIAL_CONTROLLERS=1@a:9093:x,2@b:9093:y,3@c:9093:z";
    let flags = "node.id=2\0controller.listener.names=CONTROLLER\0controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093\0\
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093\0advertised.listeners=PLAINTEXT://b:9092";
    for outcome in [resolve(KRAFT, ""), resolve("", variables), resolve_file("", "", "", &[("--set", flags)])]
    {
        let settings = outcome.settings();
        let peers: Vec<String> =
            settings.peers.iter().map(|peer| format!("{}@{}", peer.id, peer.raft)).collect();
        assert_eq!((settings.node_id.value, peers.join(",").as_str()), (2, "1@a:9093,2@b:9093,3@c:9093"));
        assert_eq!(settings.raft.as_ref().unwrap().value.to_string(), "0.0.0.0:9093");
        assert_eq!(settings.raft_advertised.as_ref().unwrap().to_string(), "b:9093");
        assert_eq!((settings.advertised.value.host.as_str(), settings.replication_factor.value), ("b", 3));
        assert_eq!(outcome.warnings, "");
    }
}

#[test]
fn a_configuration_that_would_split_the_cluster_is_rejected_until_the_nodes_are_known() {
    let controller = "controller.listener.names=C\nlisteners=PLAINTEXT://:9092,C://:9093\n";
    for (properties, error) in [
        ("node.id=4\ncontroller.quorum.voters=1@a:9093".to_owned(), "node 4 is not a voter"),
        ("controller.quorum.voters=1@a:9093,2@b:9093".to_owned(), "this node has no id"),
        ("node.id=1\ncontroller.quorum.voters=a:9093".to_owned(), "is not a voter; expected ID@HOST:PORT"),
        ("process.roles=broker\ncontroller.voters=1@a:9093".to_owned(), "process.roles is rejected"),
        (
            format!("{controller}controller.quorum.bootstrap.servers=127.0.0.1:9093")
                .replace("C://", "C://127.0.0.2"),
            "servers is",
        ),
        ("broker.id=1\nzookeeper.connect=z:2181".to_owned(), "zookeeper.connect is rejected"),
        (
            format!("{controller}controller.quorum.bootstrap.servers=other:9093"),
            "bootstrap.servers is rejected",
        ),
        (
            format!("{controller}controller.quorum.bootstrap.servers=machine:9093,b:9093"),
            "bootstrap.servers is",
        ),
    ] {
        resolve(&properties, "").assert_rejected(error);
        assert!(resolve(&properties, "CHRONIK_CLUSTER_ENABLED=false").settings().peers.is_empty());
        assert_eq!(
            resolve(&properties, "CHRONIK_NODE_ID=1 CHRONIK_CLUSTER_PEERS=a:1:2,b:1:2")
                .settings()
                .peers
                .len(),
            2
        );
    }
    resolve("process.roles=controller", "").assert_rejected("no dedicated controllers");
    for single in
        ["controller.quorum.bootstrap.servers=localhost:9093", "controller.quorum.voters=5@kafka:9093"]
    {
        let outcome = resolve(&format!("node.id=5\n{controller}{single}"), "");
        let settings = outcome.settings();
        assert_eq!((settings.node_id.value, &settings.raft), (5, &None));
        assert_eq!(settings.advertised.value.host, "machine");
    }
}

#[test]
fn variables_override_the_file_and_own_settings_override_both() {
    let file = "num.partitions=2\nlog.retention.ms=5\nmin.insync.replicas=2\nlisteners=PLAINTEXT://a:19092\nnode.id=3";
    let variables = "KAFKA_NUM_PARTITIONS=3 KAFKA_CFG_NUM_PARTITIONS=4 CHRONIK_MIN_INSYNC_REPLICAS=1";
    let flags = [("--set", "log.retention.hours=-1"), ("--bind", "127.0.0.1"), ("--node-id", "9")];
    let outcome = resolve_file("broker.conf", file, variables, &flags);
    assert_eq!(outcome.value("num.partitions"), Some("4"));
    assert_eq!((outcome.value("log.retention.ms"), outcome.value("min.insync.replicas")), (None, None));
    assert_eq!(
        (outcome.settings().kafka.value.to_string().as_str(), outcome.settings().node_id.value),
        ("127.0.0.1:19092", 9)
    );
    for line in 1..=5 {
        outcome.assert_warns(&format!("broker.conf:{line}: "));
    }
}

#[test]
fn a_retention_in_two_units_is_reported() {
    let outcome = resolve("log.retention.ms=1000", "KAFKA_LOG_RETENTION_HOURS=720");
    outcome.assert_warns("log.retention.hours is ignored: server.properties:1 sets log.retention.ms to 1000");
    let flags = [("--set", "log.retention.hours=720")];
    resolve_file("node.toml", "[config]\nlog.retention.ms = 1000", "", &flags).assert_rejected(
        "log.retention.hours conflicts with another setting: node.toml:2 sets log.retention.ms",
    );
}

#[test]
fn each_setting_is_applied_reported_or_rejected() {
    let file = "num.io.threads=8\nconfluent.tier.enable=true\nlog.segment.ms=1\n\
        unclean.leader.election.enable=true\nc2VjcmV0+tiger\ndefault.replication.factor=3\nbroker.rack=";
    let kubernetes =
        "KAFKA_PORT=tcp://10.0.0.1:9092 KAFKA_SERVICE_PORT_KAFKA=9092 KAFKA_X_PORT_9092_TCP_ADDR=10.0.0.1";
    let outcome = resolve(file, &format!("KAFKA_HEAP_OPTS=-Xmx1G KAFKA_LOG_RETENTION_HOURS=-1 {kubernetes}"));
    assert_eq!(outcome.value("log.retention.hours"), Some("-1"));
    assert_eq!(outcome.warnings.lines().count(), 8, "{}", outcome.warnings);
    outcome.assert_warns("log.segment.ms has no effect in chronik");
    outcome.assert_warns(
        "KAFKA_HEAP_OPTS: this variable has no effect in chronik; chronik does not run on a JVM",
    );
    assert!(!outcome.warnings.contains("tiger"));
    assert!(format_settings_table(outcome.settings()).contains("server.properties:1 (no effect)"));
    for (file, error) in [
        ("remote.log.storage.system.enable=true", "chronik has no tiered storage"),
        ("principal.builder.class=com.example.Builder", "cannot load Java classes"),
        ("log.retention.hours=forever", "Not a number"),
        ("log.retention.hour=1", "did you mean log.retention.hours?"),
        ("log.retention.days=30", "unknown setting log.retention.days"),
        ("chronik.raft.secrets=x", "unknown configuration"),
        ("authorizer.classname=StandardAuthorizer", "did you mean authorizer.class.name?"),
        ("log.dirs=/kafka", "it belongs to Apache Kafka"),
        (r"log.dirs=C:\users", "server.properties:1: malformed"),
    ] {
        resolve(file, "").assert_rejected(error);
    }
    resolve("", "KAFKA_LOG_RETENTION_HOUR=720").assert_rejected("did you mean KAFKA_LOG_RETENTION_HOURS?");
    resolve("log.unclean.leader.election.enable=false", "").assert_warns("has no effect in chronik");
    resolve("", "KAFKA_BROKER_URL=kafka:9092").assert_warns("this variable has no effect");
    resolve("", "KAFKA_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required")
        .assert_rejected("write an underscore");
    resolve_file("node.toml", KRAFT, "", &[]).assert_rejected("give it the extension .properties");
    assert_eq!(resolve("node_id = 4", "").settings().node_id.value, 4, "TOML is read under any name");
}

#[test]
fn an_earlier_directory_rejects_variables_until_the_operator_chooses() {
    let variables = "KAFKA_LOG_RETENTION_HOURS=1 KAFKA_LOG_DIRS=/new CHRONIK_DEFAULT_DATA_DIR=/earlier";
    resolve("", variables).assert_rejected(
        "KAFKA_LOG_RETENTION_HOURS: the release that created /earlier ignored this variable",
    );
    assert!(resolve("", "CHRONIK_DEFAULT_DATA_DIR=/earlier").settings().peers.is_empty());
    let ignored = format!("{variables} CHRONIK_KAFKA_VARIABLES=ignore");
    assert_eq!(resolve("", &ignored).value("log.retention.hours"), None);
    let flags = [("--set", "node.id=2\0controller.quorum.voters=1@localhost:1,2@localhost:2")];
    resolve_file("", "", &ignored, &flags).assert_rejected("belongs to node 1");
    resolve("", &format!("{variables} KAFKA_NODE_ID=7 CHRONIK_KAFKA_VARIABLES=apply"))
        .assert_rejected("belongs to node 1");
    let flags = [("--set", "node.id=1\0controller.quorum.voters=1@localhost:1,2@localhost:2")];
    for changed in
        [format!("{variables} CHRONIK_KAFKA_VARIABLES=apply"), variables.replace("earlier", "current")]
    {
        resolve_file("", "", &changed, &flags).assert_rejected("move the data to /new");
        let outcome = resolve_file("", "", &changed.replace("KAFKA_LOG_DIRS=/new ", ""), &flags);
        assert_eq!((outcome.value("log.retention.hours"), outcome.settings().peers.len()), (Some("1"), 2));
    }
    assert_eq!(
        resolve("", "KAFKA_NUM_PARTITIONS=2 CHRONIK_KAFKA_VARIABLES=ignore").value("num.partitions"),
        None
    );
}

#[test]
fn the_variables_of_the_images_define_listeners_key_stores_and_users() {
    let listeners = "KAFKA_ADVERTISED_LISTENERS=IN://kafka:29092,OUT_SIDE://localhost:9092 \
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=IN:PLAINTEXT,OUT_SIDE:SASL_SSL";
    let confluent = resolve(
        "",
        &format!(
            "{listeners} KAFKA_SSL_KEYSTORE_FILENAME=k.p12 KAFKA_SSL_KEYSTORE_CREDENTIALS=password \
         KAFKA_LISTENER_NAME_OUT__SIDE_SSL_CLIENT_AUTH=none KAFKA_OPTS=-Djava.security.auth.login.config=/jaas.conf"
        ),
    );
    let users = "listener.name.out_side.plain.sasl.jaas.config";
    assert_eq!(confluent.value("listeners"), Some("IN://0.0.0.0:29092,OUT_SIDE://0.0.0.0:9092"));
    assert_eq!(confluent.value("ssl.keystore.location"), Some("/etc/kafka/secrets/k.p12"));
    assert_eq!(confluent.value("ssl.keystore.password"), Some("tiger"));
    assert_eq!(confluent.value("listener.name.out_side.ssl.client.auth"), Some("none"));
    assert!(confluent.value(users).unwrap().ends_with("required user_a=\"tiger\";"));
    let bitnami = resolve("", &format!("{listeners} KAFKA_CLIENT_USERS=a,b KAFKA_CLIENT_PASSWORDS=1,2\"}}"));
    assert!(bitnami.value(users).unwrap().ends_with(r#"required user_a="1" user_b="2\"}";"#));
    resolve("", &format!("{listeners} KAFKA_CLIENT_USERS=a")).assert_rejected("1 users but 0 passwords");
    assert_eq!(resolve("", "KAFKA_SSL_KEYSTORE_LOCATION=client.p12").value("ssl.keystore.location"), None);
}

#[test]
fn client_certificates_are_required_as_in_the_image_of_bitnami() {
    let outcome =
        resolve("", "KAFKA_CFG_LISTENERS=SSL://:9093,SASL_SSL://:9094 KAFKA_TLS_SASL_SSL_CLIENT_AUTH=none");
    assert_eq!(outcome.value("ssl.client.auth"), Some("required"));
    assert_eq!(outcome.value("listener.name.sasl_ssl.ssl.client.auth"), Some("none"));
    assert_eq!(resolve("", "KAFKA_LISTENERS=SSL://:9093").value("ssl.client.auth"), None);
}

#[test]
fn a_joining_node_keeps_its_controller_listener_and_advertises_the_port_that_it_binds() {
    let outcome =
        resolve_file("server.properties", KRAFT, "", &[("--join", "a:9093"), ("--kafka-port", "7")]);
    let settings = outcome.settings();
    assert_eq!(settings.raft.as_ref().unwrap().value.to_string(), "0.0.0.0:9093");
    assert_eq!(settings.raft_advertised.as_ref().unwrap().to_string(), "b:9093");
    assert_eq!(settings.advertised.value, Advertised { host: "b".to_owned(), port: Some(7) });
}

#[test]
fn the_raft_port_must_be_protected_if_kafkas_nodes_were() {
    let file = format!("{KRAFT}listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT");
    resolve(&file, "").assert_rejected("which would be open");
    resolve(&file, "CHRONIK_RAFT_SECRET=0123456789abcdef").assert_warns("which is not encrypted");
}

#[test]
fn config_providers_read_files_and_variables() {
    let file = "ssl.key.password=${directory:/secrets:password}\nnum.partitions=${file:/values:count}\n\
        broker.rack=${mine:ZONE}-${name}\nconfig.providers=mine\n\
        config.providers.mine.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider";
    let outcome = resolve(file, "ZONE=eu");
    let values =
        ["ssl.key.password", "num.partitions", "broker.rack"].map(|name| outcome.value(name).unwrap());
    assert_eq!(values, ["tiger", "7", "eu-${name}"]);
    resolve(file, "").assert_rejected("${mine:...} has no value");
    resolve("ssl.key.password=${directory:/secrets:missing}", "").assert_rejected("cannot read /secrets");
    resolve("ssl.key.password=${v:a:b}\nconfig.providers.v.class=a.Vault", "").assert_rejected("cannot load");
}

#[test]
fn replication_factor_two_causes_a_warning_unless_it_is_rounded_up() {
    let file = format!("{KRAFT}default.replication.factor=2\noffsets.topic.replication.factor=2");
    assert_eq!(resolve(&file, "").warnings.matches("=2 tolerates no failure").count(), 2);
    assert_eq!(resolve(&file, "KAFKA_CHRONIK_REPLICATION_FACTOR_ROUND_UP=true").warnings, "");
}

#[test]
fn the_defaults_of_the_image_are_parsed_as_addresses() {
    let with_port = "[defaults]\nbind = \"0.0.0.0:19092\"\nadvertise = \"127.0.0.1\"";
    let outcome = resolve_file("node.toml", with_port, "", &[]);
    assert_eq!(outcome.settings().kafka.value.to_string(), "0.0.0.0:19092");
}

#[test]
fn every_other_setting_overrides_the_defaults_of_the_image() {
    let image = include_str!("../../../../packaging/node.toml");
    let addresses = |variables: &str, flags: &[(&'static str, &str)]| {
        let outcome = resolve_file("node.toml", image, variables, flags);
        format!("{} {}", outcome.settings().kafka.value, outcome.settings().advertised.value.host)
    };
    assert_eq!(addresses("", &[]), "0.0.0.0:9092 127.0.0.1");
    assert_eq!(addresses("CHRONIK_NODE_ID=1 CHRONIK_CLUSTER_PEERS=a:1:2,b:1:2", &[]), "0.0.0.0:1 a");
    assert_eq!(addresses("", &[("--set", "listeners=A://c:3\0advertised.listeners=A://d:3")]), "c:3 d");
    let with_default = |default: &str| {
        let variables = format!("CHRONIK_DEFAULT_DATA_DIR={default}");
        resolve_file("node.toml", "data_dir = \"/mine\"", &variables, &[])
    };
    assert_eq!(with_default("/empty").settings().data_dir.value, Path::new("/mine"));
    with_default("/earlier").assert_rejected("move the data to /mine");
}
