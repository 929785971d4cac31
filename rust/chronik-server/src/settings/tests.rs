//! Tests of configuration resolution as a whole: file layouts, precedence, defaults and error messages.

use std::path::Path;

use super::*;
use crate::layers::Source;

/// Returns the configuration file for one node of a three-node cluster.
fn node_config_toml(id: i32) -> String {
    let peers: String = (1..=3)
        .map(|id| {
            format!("[[peers]]\nid = {id}\naddr = \"localhost:{}\"\nraft_port = {}\n", 9091 + id, 5000 + id)
        })
        .collect();
    format!("enabled = true\nnode_id = {id}\nreplication_factor = 3\nmin_insync_replicas = 2\n{peers}")
}

fn resolve(flags: &[(&'static str, &str)], env: &[(&str, &str)], file: &str) -> (Option<Settings>, Findings) {
    let flags = flags.iter().map(|(name, text)| (*name, (*text).to_owned())).collect();
    let environment = env.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
    let check_kafka_key = |name: &str, value: &str| match (name, value) {
        ("num.partition", _) => Err(vec!["num.partition is no Kafka key".to_owned()]),
        ("num.io.threads", _) => Ok(vec!["num.io.threads has no effect".to_owned()]),
        _ => Ok(Vec::new()),
    };
    Settings::resolve(&ConfigInputs {
        flags: &flags,
        environment: &environment,
        file: (!file.is_empty()).then_some(("node.toml", file)),
        cores: 2,
        check_kafka_key: &check_kafka_key,
        host_name: "machine",
        inspect: &|directory| match directory.ends_with("node-3") || directory.ends_with("moved") {
            true => DirectoryContents::EarlierNode,
            false => DirectoryContents::Nothing,
        },
        read_file: &|_| Err("no such file".to_owned()),
    })
}

#[track_caller]
fn resolve_valid(flags: &[(&'static str, &str)], env: &[(&str, &str)], file: &str) -> Settings {
    let (settings, findings) = resolve(flags, env, file);
    settings.unwrap_or_else(|| panic!("{}", format_errors(&findings)))
}

#[track_caller]
fn resolve_errors(flags: &[(&'static str, &str)], env: &[(&str, &str)], file: &str) -> Vec<String> {
    let (settings, findings) = resolve(flags, env, file);
    assert!(settings.is_none());
    findings.errors.iter().map(ToString::to_string).collect()
}

#[test]
fn secrets_are_hidden_in_the_startup_table() {
    let settings = resolve_valid(
        &[(
            "--set",
            "listener.name.clients.plain.sasl.jaas.config=user_admin=tiger\0ssl.keystore.key=-----BEGIN\n\
             tiger\0num.partitions=3",
        )],
        &[],
        "[config]\n\"chronik.raft.secret\" = \"tiger\"",
    );
    assert!(
        settings.kafka_config["ssl.keystore.key"].value.ends_with("tiger"),
        "a value may have several lines"
    );
    let table = crate::table::format_settings_table(&settings);
    assert_eq!(table.matches("[hidden]").count(), 3, "{table}");
    assert!(!table.contains("tiger"), "{table}");
    assert!(table.contains("num.partitions"), "{table}");
}

fn parse_address(text: &str) -> HostPort {
    HostPort::parse(text).unwrap()
}

fn id_and_addresses(settings: &Settings) -> (String, String, String, String) {
    let advertised = &settings.advertised.value;
    (
        settings.node_id.value.to_string(),
        settings.kafka.value.to_string(),
        format!("{}:{}", advertised.host, advertised.port.unwrap_or(0)),
        settings.raft.as_ref().map_or_else(String::new, |raft| raft.value.to_string()),
    )
}

fn expected_id_and_addresses(
    id: &str,
    kafka: &str,
    advertised: &str,
    raft: &str,
) -> (String, String, String, String) {
    (id.into(), kafka.into(), advertised.into(), raft.into())
}

#[test]
fn default_configuration_is_a_single_node_on_loopback() {
    let (settings, findings) = resolve(&[], &[], "");
    assert_eq!(findings, Findings::default());
    let settings = settings.unwrap();
    assert_eq!(
        id_and_addresses(&settings),
        expected_id_and_addresses("1", "127.0.0.1:9092", "127.0.0.1:0", "")
    );
    assert!(settings.peers.is_empty());
    assert_eq!((settings.replication_factor.value, settings.min_insync_replicas.value), (3, 1));
    assert_eq!(settings.durability, Sourced { value: Durability::Fsync, source: Source::Default });
    assert_eq!(settings.data_dir.value, PathBuf::from("./data"));
    assert_eq!(settings.segment_bytes.value, 250 << 20);
    assert_eq!(settings.shards.value, 1);
    assert_eq!(settings.log_filter.value, "info");
}

#[test]
fn the_three_node_files_resolve_for_every_node() {
    for id in 1..=3 {
        let (settings, findings) = resolve(&[], &[], &node_config_toml(id));
        assert_eq!(findings, Findings::default());
        let settings = settings.unwrap();
        let kafka = 9091 + id;
        let raft = format!("127.0.0.1:{}", 5000 + id);
        assert_eq!(
            id_and_addresses(&settings),
            expected_id_and_addresses(
                &id.to_string(),
                &format!("127.0.0.1:{kafka}"),
                &format!("localhost:{kafka}"),
                &raft
            )
        );
        assert_eq!(settings.data_dir.value, PathBuf::from(format!("./data/node-{id}")));
        assert_eq!(settings.peers.len(), 3);
        assert_eq!(settings.peers[2].raft, parse_address("localhost:5003"));
        assert_eq!((settings.replication_factor.value, settings.min_insync_replicas.value), (3, 2));
    }
}

#[test]
fn all_three_file_layouts_are_equivalent() {
    let flat = node_config_toml(2);
    let nested = format!("[cluster]\n{}", flat.replace("[[peers]]", "[[cluster.peers]]"));
    let bind_layout: String = (1..=3)
        .map(|id| {
            format!(
                "[[peers]]\nid = {id}\nkafka = \"localhost:{}\"\nraft = \
                 \"localhost:{}\"\n",
                9091 + id,
                5000 + id
            )
        })
        .collect();
    let bind_layout = format!(
        "node_id = 2\ndata_dir = \"./data\"\n[bind]\nkafka = \"127.0.0.1:9093\"\n\
         raft = \"127.0.0.1:5002\"\n[advertise]\nkafka = \"localhost:9093\"\n{bind_layout}"
    );
    let flat = resolve_valid(&[], &[], &flat);
    for file in [nested, bind_layout] {
        let (settings, findings) = resolve(&[], &[], &file);
        assert_eq!(findings, Findings::default());
        let settings = settings.unwrap();
        assert_eq!(id_and_addresses(&settings), id_and_addresses(&flat));
        let members = |settings: &Settings| -> Vec<_> {
            settings.peers.iter().map(|peer| (peer.id, peer.kafka.clone(), peer.raft.clone())).collect()
        };
        assert_eq!(members(&settings), members(&flat));
    }
}

#[test]
fn cluster_peers_variable_enables_cluster_mode_with_two_or_three_ports() {
    let env = [
        ("CHRONIK_NODE_ID", "2"),
        ("CHRONIK_CLUSTER_PEERS", "a:9092:5001, b:9093:9292:5002,[::1]:9094:5003"),
    ];
    let settings = resolve_valid(&[], &env, "enabled = false");
    assert_eq!(settings.peers[1].kafka, Some(parse_address("b:9093")));
    assert_eq!(settings.peers[1].raft, parse_address("b:5002"));
    assert_eq!(settings.peers[2].raft, parse_address("[::1]:5003"));
    assert_eq!(
        id_and_addresses(&settings),
        expected_id_and_addresses("2", "0.0.0.0:9093", "b:9093", "b:5002")
    );
    let disabled = resolve_valid(&[], &[env[0], env[1], ("CHRONIK_CLUSTER_ENABLED", "false")], "");
    assert!(disabled.peers.is_empty());
}

#[test]
fn raft_peers_variable_defines_the_cluster_or_overrides_peer_addresses() {
    let alone = resolve_valid(
        &[],
        &[("CHRONIK_NODE_ID", "1"), ("CHRONIK_RAFT_PEERS", "2@127.0.0.1:5002,3@127.0.0.1:5003")],
        "",
    );
    let ids: Vec<i32> = alone.peers.iter().map(|peer| peer.id).collect();
    assert_eq!(ids.len(), 3);
    assert_eq!(
        id_and_addresses(&alone),
        expected_id_and_addresses("1", "127.0.0.1:9092", "127.0.0.1:0", "127.0.0.1:5001")
    );
    let replaced = resolve_valid(&[], &[("CHRONIK_RAFT_PEERS", "2@10.0.0.2:7000")], &node_config_toml(1));
    assert_eq!(replaced.peers[1].raft, parse_address("10.0.0.2:7000"));
    assert_eq!(
        resolve_errors(&[], &[("CHRONIK_RAFT_PEERS", "9@10.0.0.2:7000")], &node_config_toml(1)),
        ["CHRONIK_RAFT_PEERS: peer 9 is not in the list of peers; add it there"]
    );
}

#[test]
fn flags_override_variables_which_override_the_file() {
    let env =
        [("CHRONIK_NODE_ID", "2"), ("CHRONIK_DATA_DIR", "/env"), ("CHRONIK_FETCH_FROM_FOLLOWERS", "false")];
    let settings = resolve_valid(
        &[("--node-id", "3")],
        &env,
        &format!("data_dir = \"/file\"\nrack = \"r1\"\n{}", node_config_toml(1)),
    );
    assert_eq!(settings.node_id, Sourced { value: 3, source: Source::Flag("--node-id") });
    assert_eq!(settings.data_dir.value, PathBuf::from("/env"));
    assert_eq!(settings.rack.unwrap().source, Source::File("node.toml:2".into()));
    assert_eq!(settings.kafka_config["chronik.fetch.from.followers"].value, "false");
    assert_eq!(settings.raft.unwrap().value.port, 5003);
}

#[test]
fn kafka_listener_leaves_loopback_only_when_configured_to() {
    let listener = |env: &[(&str, &str)]| id_and_addresses(&resolve_valid(&[], env, ""));
    assert_eq!(
        listener(&[("CHRONIK_ADVERTISED_ADDR", "broker.example")]),
        expected_id_and_addresses("1", "0.0.0.0:9092", "broker.example:0", "")
    );
    assert_eq!(
        listener(&[("CHRONIK_ADVERTISED_ADDR", "[fd00::1]:19092"), ("CHRONIK_KAFKA_PORT", "9000")]),
        expected_id_and_addresses("1", "[::]:9000", "fd00::1:19092", "")
    );
    assert_eq!(
        listener(&[("CHRONIK_BIND_ADDR", "10.0.0.1:7000"), ("CHRONIK_ADVERTISED_PORT", "7001")]),
        expected_id_and_addresses("1", "10.0.0.1:7000", "10.0.0.1:7001", "")
    );
    assert_eq!(
        listener(&[("CHRONIK_KAFKA_PORT", "0")]),
        expected_id_and_addresses("1", "127.0.0.1:0", "127.0.0.1:0", "")
    );
    assert_eq!(
        resolve_errors(&[], &[("CHRONIK_BIND_ADDR", "0.0.0.0")], ""),
        ["CHRONIK_BIND_ADDR: a listener on 0.0.0.0:9092 requires an advertised address; \
          set CHRONIK_ADVERTISED_ADDR or --advertise"]
    );
    assert_eq!(
        resolve_errors(&[], &[("CHRONIK_ADVERTISED_ADDR", "0.0.0.0")], ""),
        [
            "CHRONIK_ADVERTISED_ADDR: 0.0.0.0 is not a routable address; advertise a host that clients can reach"
        ]
    );
}

#[test]
fn node_id_0_is_valid_everywhere() {
    assert_eq!(resolve_valid(&[("--node-id", "0")], &[], "").node_id.value, 0);
    assert_eq!(resolve_valid(&[("--node-id", "0"), ("--join", "a:5001")], &[], "").node_id.value, 0);
    let file = node_config_toml(1).replace("node_id = 1", "node_id = 0").replace("\nid = 1", "\nid = 0");
    assert_eq!(resolve_valid(&[], &[], &file).peers[0].id, 0);
}

#[test]
fn the_ordinal_of_a_pod_is_the_default_node_id() {
    let file = node_config_toml(1).replace("node_id = 1", "");
    let pod = |name| [("CHRONIK_POD_NAME", name)];
    assert_eq!(resolve_valid(&[], &pod("eu-1-chronik-2"), &file).node_id.value, 2);
    assert_eq!(resolve_valid(&[("--node-id", "3")], &pod("chronik-2"), &file).node_id.value, 3);
    assert!(resolve_errors(&[], &pod("chronik-7"), &file)[0].contains("list every pod as a peer"));
    for name in ["chronik", "chronik-", "chronik-5d8f7-x2k9q", "chronik-99999999999"] {
        assert!(resolve_errors(&[], &pod(name), &file)[0].contains("does not end in an ordinal"), "{name}");
    }
}

#[test]
fn auto_readmit_accepts_only_its_three_values() {
    assert_eq!(
        resolve_valid(&[], &[], "auto_readmit = 'safe'").auto_readmit.unwrap().value,
        AutoReadmit::Safe
    );
    assert_eq!(
        resolve_errors(&[("--auto-readmit", "true")], &[], ""),
        ["--auto-readmit: \"true\" is not a valid value; expected never, safe or always"]
    );
}

#[test]
fn one_peer_is_a_valid_cluster() {
    let settings = resolve_valid(
        &[],
        &[],
        "node_id = 1\n[[peers]]\nid = 1\naddr = \"localhost:9092\"\nraft_port = 5001\n",
    );
    assert_eq!((settings.peers.len(), settings.replication_factor.value), (1, 3));
}

#[test]
fn every_error_is_reported_on_its_own_line() {
    let file = "node_id = 4\nreplication_factor = 0\ndurability = \"never\"\nsegment_size = \"1XB\"\nshards = 0\n\
                [[peers]]\nid = 1\naddr = \"localhost\"\nraft_port = 5001\n\
                [[peers]]\naddr = \"localhost:9093\"\nraft_port = 70000\n\
                [[peers]]\nid = -3\naddr = \"localhost:9094\"\n\
                [config]\n\"num.partition\" = 3\n";
    let lines = resolve_errors(&[("--log", "loud=very")], &[("CHRONIK_KAFKA_PORT", "x")], file);
    for expected in [
        "node.toml:8: addr: \"localhost\" has no port; expected host:port",
        "node.toml:10: a peer has no id; give each peer a unique id, starting at 1",
        "node.toml:12: raft_port: \"70000\" is not a valid port; expected a number from 0 to 65535",
        "node.toml:14: id: \"-3\" is not a valid node id; expected a number from 0 to 2147483647",
        "node.toml:13: a peer has no Raft address; add raft_port = PORT",
        "node.toml:3: durability: \"never\" is not a durability mode; expected fsync or os",
        "node.toml:4: segment_size: \"1XB\" is not a valid size; expected a number of bytes, or a number followed \
         by KB, MB or GB",
        "node.toml:5: shards: \"0\" is not an integer from 1 to 64",
        "node.toml:17: num.partition is no Kafka key",
        "--log: \"loud=very\" is not a valid log filter; expected a level (error, warn, info, debug, trace, off) \
         or comma-separated target=level pairs",
    ] {
        assert!(lines.iter().any(|line| line == expected), "{expected}\nis not in\n{}", lines.join("\n"));
    }
}

#[test]
fn peers_must_be_unique_and_include_this_node() {
    let duplicate_id = node_config_toml(1).replace("id = 3", "id = 2");
    assert_eq!(
        resolve_errors(&[], &[], &duplicate_id),
        ["node.toml:13: peer id 2 is used twice; give each peer a unique id"]
    );
    let duplicate_address = node_config_toml(1)
        .replace("raft_port = 5003", "raft_port = 9093")
        .replace("localhost:9093", "127.0.0.1:9093");
    assert_eq!(
        resolve_errors(&[], &[], &duplicate_address),
        ["node.toml:13: localhost:9093 is both the Kafka address of peer 2 and the Raft address of peer 3; \
          give each listener a unique address"]
    );
    assert_eq!(
        resolve_errors(&[("--node-id", "7")], &[], &node_config_toml(1)),
        ["--node-id: node id 7 is not among the peers (1, 2, 3)"]
    );
    let without_id = node_config_toml(1).replace("node_id = 1\n", "");
    assert_eq!(
        resolve_errors(&[], &[], &without_id),
        ["this node has no id; set node_id in the file, CHRONIK_NODE_ID or --node-id"]
    );
    assert_eq!(
        resolve_errors(&[], &[], "enabled = true\n"),
        [
            "node.toml:1: the cluster is enabled but has no peers; list them as [[peers]] or in CHRONIK_CLUSTER_PEERS"
        ]
    );
    assert_eq!(
        resolve_errors(&[], &[("CHRONIK_CLUSTER_PEERS", "a:9092,b:x:5002")], ""),
        [
            "CHRONIK_CLUSTER_PEERS: peer 1 is \"a:9092\"; expected host:kafka:raft",
            "CHRONIK_CLUSTER_PEERS: peer 2: \"x\" is not a valid port; expected a number from 0 to 65535",
        ]
    );
}

#[test]
fn listeners_of_one_node_must_not_collide() {
    assert_eq!(
        resolve_errors(&[("--pinned-port", "9092")], &[], &node_config_toml(1)),
        [
            "--pinned-port: the Kafka listener (127.0.0.1:9092) and the pinned listener (127.0.0.1:9092) use the same \
          address; change one of the ports"
        ]
    );
    assert_eq!(
        resolve_errors(&[("--kafka-port", "5001")], &[], &node_config_toml(1)).len(),
        1,
        "the Kafka port collides with this node's Raft port"
    );
}

#[test]
fn excess_replication_is_an_error_in_the_file_and_a_warning_in_the_environment() {
    let file = node_config_toml(1).replace("replication_factor = 3", "replication_factor = 4");
    assert_eq!(
        resolve_errors(&[], &[], &file),
        ["node.toml:3: replication factor 4 is larger than the number of nodes (3)"]
    );
    let grown = resolve_valid(&[("--data-dir", "moved")], &[], &file);
    assert_eq!(grown.replication_factor.value, 4, "an existing cluster may have grown");
    let file = node_config_toml(1).replace("replication_factor = 3", "replication_factor = 1");
    assert_eq!(
        resolve_errors(&[], &[], &file),
        ["node.toml:4: min.insync.replicas 2 is larger than the number of replicas (1)"]
    );
    let (settings, findings) =
        resolve(&[], &[("CHRONIK_REPLICATION_FACTOR", "3"), ("CHRONIK_MIN_INSYNC_REPLICAS", "2")], "");
    let settings = settings.unwrap();
    assert_eq!((settings.replication_factor.value, settings.min_insync_replicas.value), (3, 2));
    assert_eq!(findings.warnings.len(), 2);
    assert_eq!(
        findings.warnings[0].to_string(),
        "CHRONIK_REPLICATION_FACTOR: replication factor 3 is larger than the number of nodes (1); using 1"
    );
}

#[test]
fn replication_settings_accept_kafka_names_and_reject_conflicts() {
    let by_kafka = resolve_valid(
        &[("--set", "default.replication.factor=2\0min.insync.replicas=-1")],
        &[],
        &node_config_toml_without_replication(),
    );
    assert_eq!((by_kafka.replication_factor.value, by_kafka.min_insync_replicas.value), (2, 2));
    assert_eq!(
        resolve_errors(&[("--set", "min.insync.replicas=1")], &[], &node_config_toml(1)),
        [
            "--set: min.insync.replicas conflicts with another setting: node.toml:4 sets it to 2; keep only one"
        ]
    );
}

#[test]
fn segment_and_fetch_settings_accept_kafka_names_and_reject_conflicts() {
    let by_kafka = "log.segment.bytes=1048576\0chronik.fetch.from.followers=false\0\
        chronik.fetch.follower.max.wait.ms=70";
    let settings = resolve_valid(&[("--set", by_kafka)], &[], "");
    assert_eq!(settings.segment_bytes, Sourced { value: 1 << 20, source: Source::Flag("--set") });
    assert_eq!(settings.kafka_config["chronik.fetch.from.followers"].value, "false");
    assert_eq!(settings.kafka_config["chronik.fetch.follower.max.wait.ms"].value, "70");
    assert_eq!(
        resolve_errors(&[("--set", by_kafka)], &[("CHRONIK_FETCH_FROM_FOLLOWERS", "true")], ""),
        [
            "--set: chronik.fetch.from.followers conflicts with another setting: CHRONIK_FETCH_FROM_FOLLOWERS sets it \
             to true; keep only one"
        ]
    );
}

/// Returns the file of node 1 without `replication_factor` and `min_insync_replicas`.
fn node_config_toml_without_replication() -> String {
    node_config_toml(1).replace("replication_factor = 3\nmin_insync_replicas = 2\n", "")
}

#[test]
fn kafka_configuration_is_checked_and_flags_win_over_the_file() {
    let file = "[config]\nnum.partitions = 3\nlog.retention.ms = 1000\nnum.io.threads = 4\n";
    let (settings, findings) = resolve(&[("--set", "num.partitions=4")], &[], file);
    let config = settings.unwrap().kafka_config;
    assert_eq!(config["num.partitions"], Sourced { value: "4".into(), source: Source::Flag("--set") });
    assert_eq!(config["log.retention.ms"].source, Source::File("node.toml:3".into()));
    assert_eq!(findings.warnings[0].to_string(), "node.toml:4: num.io.threads has no effect");
    assert_eq!(
        resolve_errors(&[("--set", "verbose")], &[], ""),
        ["--set: an argument has no value; expected name=value"]
    );
}

#[test]
fn web_ui_binds_to_loopback_unless_a_host_is_specified() {
    for (given, expected_address) in [("8080", "127.0.0.1:8080"), ("0.0.0.0:8080", "0.0.0.0:8080")] {
        let settings = resolve(&[("--http", given)], &[], "").0.unwrap();
        assert_eq!(settings.http.address.unwrap().value.to_string(), expected_address);
    }
    let settings = resolve(&[], &[], "http = 8080\nhttp_hosts = [\"a.test\", \"b.test\"]").0.unwrap();
    assert_eq!(settings.http.hosts.unwrap().value, ["a.test", "b.test"]);
    assert!(resolve_errors(&[("--http", "9092")], &[], "")[0].contains("another listener"));
}

#[test]
fn schema_registry_is_off_by_default_and_needs_a_port_of_its_own() {
    let address = |flags, variables, file| {
        resolve(flags, variables, file)
            .0
            .unwrap()
            .http
            .schema_registry
            .map(|address| address.value.to_string())
    };
    assert_eq!(address(&[], &[], ""), None);
    assert_eq!(address(&[("--schema-registry", "8081")], &[], "").unwrap(), "127.0.0.1:8081");
    assert_eq!(address(&[], &[("CHRONIK_SCHEMA_REGISTRY", "0.0.0.0:8081")], "").unwrap(), "0.0.0.0:8081");
    assert_eq!(address(&[], &[], "schema_registry = 8082").unwrap(), "127.0.0.1:8082");
    for flags in [&[("--schema-registry", "9092")][..], &[("--http", "8081"), ("--schema-registry", "8081")]]
    {
        assert!(resolve_errors(flags, &[], "")[0].contains("another listener"));
    }
}

#[test]
fn invalid_or_colliding_metrics_port_is_an_error() {
    let peers = ("CHRONIK_CLUSTER_PEERS", "localhost:9092:5001,localhost:9093:5002,localhost:9094:5003");
    let resolve_port = |value| resolve(&[("--node-id", "1")], &[peers, ("CHRONIK_METRICS_PORT", value)], "");
    assert_eq!(resolve_port("9404").0.unwrap().http.metrics_port.map(|port| port.value), Some(9404));
    for value in ["9093", "auto"] {
        assert_eq!(resolve_port(value).1.errors.len(), 1, "{value}");
    }
}

#[test]
fn unknown_variables_cause_warnings() {
    let env = [
        ("CHRONIK_WAL_PROFILE", "high"),
        ("CHRONIK_CONFIG", "node.toml"),
        ("CHRONIK_PEERS", "a:1:2"),
        ("CHRONIK_ZEBRA", "x"),
        ("PATH", "/bin"),
    ];
    let (settings, findings) = resolve(&[], &env, "");
    assert!(settings.is_some());
    let warnings: Vec<String> = findings.warnings.iter().map(ToString::to_string).collect();
    assert_eq!(
        warnings,
        [
            "CHRONIK_CONFIG: unknown variable is ignored; did you mean CHRONIK_CLUSTER_CONFIG?",
            "CHRONIK_PEERS: unknown variable is ignored; did you mean CHRONIK_CLUSTER_PEERS or CHRONIK_RAFT_PEERS?",
            "CHRONIK_WAL_PROFILE: unknown variable is ignored",
            "CHRONIK_ZEBRA: unknown variable is ignored",
        ]
    );
    let misspelt = resolve_errors(&[], &[("CHRONIK_NODEID", "2")], "");
    assert_eq!(misspelt, ["CHRONIK_NODEID: unknown variable; did you mean CHRONIK_NODE_ID?"]);
}

#[test]
fn service_links_quotes_tildes_and_trailing_commas_in_variables_are_handled() {
    let env = [
        ("CHRONIK_KAFKA_PORT", "tcp://10.0.0.1:9092"),
        ("CHRONIK_ADVERTISED_ADDR", "\"PLAINTEXT://broker:9095\""),
        ("CHRONIK_DATA_DIR", "~/chronik"),
        ("HOME", "/home/me"),
    ];
    let (settings, findings) = resolve(&[], &env, "");
    let settings = settings.unwrap();
    assert_eq!(settings.kafka.value.port, 9092, "the default");
    assert_eq!(settings.advertised.value, Advertised { host: "broker".into(), port: Some(9095) });
    assert_eq!(settings.data_dir.value, PathBuf::from("/home/me/chronik"));
    assert_eq!(findings.notes[0].location, "CHRONIK_KAFKA_PORT");
    let list = [("CHRONIK_CLUSTER_PEERS", "a:9092:5001,b:9092:5001,"), ("CHRONIK_NODE_ID", "2")];
    assert_eq!(resolve_valid(&[], &list, "").peers.len(), 2);
}

#[test]
fn misspelled_key_is_reported_with_the_error_that_it_causes() {
    let file = node_config_toml(1).replace("node_id", "nod_id");
    let (settings, findings) = resolve(&[], &[], &file);
    assert!(settings.is_none());
    let lines = format_errors(&findings);
    assert!(lines.contains("did you mean \"node_id\"?") && lines.contains("this node has no id"), "{lines}");
}

#[test]
fn segment_size_durability_and_log_filter_are_read_from_the_environment() {
    let env =
        [("CHRONIK_WAL_ROTATION_SIZE", "100MB"), ("CHRONIK_DURABILITY", "OS"), ("RUST_LOG", "warn,x=debug")];
    let settings = resolve_valid(&[], &env, "");
    assert_eq!(settings.segment_bytes.value, 100 << 20);
    assert_eq!(settings.durability.value, Durability::Os);
    assert_eq!(settings.log_filter.source, Source::Environment("RUST_LOG"));
}

#[test]
fn a_raft_listener_that_peers_cannot_reach_is_a_warning() {
    let file = node_config_toml(1).replace("addr = \"localhost:9093\"", "addr = \"10.0.0.2:9093\"");
    let (settings, findings) = resolve(&[], &[], &file);
    assert!(settings.is_some());
    assert_eq!(findings.warnings.len(), 1);
    assert!(findings.warnings[0].message.contains("where peer 2 (10.0.0.2:5002) cannot reach it"));
}

#[test]
fn a_node_that_joins_needs_an_id_and_addresses_and_no_list_of_peers() {
    let settings = resolve_valid(&[("--join", "a:5001, [::1]:5002"), ("--node-id", "4")], &[], "");
    assert_eq!(settings.join.value, [parse_address("a:5001"), parse_address("[::1]:5002")]);
    assert!(settings.peers.is_empty());
    assert_eq!(settings.raft.unwrap().value, parse_address("127.0.0.1:5001"));
    assert_eq!(
        settings.data_dir.value,
        PathBuf::from("./data/node-4"),
        "a joining node uses the default directory of a cluster member"
    );
    assert_eq!(
        settings.replication_factor.value, 3,
        "the cluster size is unknown, so the default is not capped"
    );
    for file in ["join = \"a:5001,b:5001\"\n", "[cluster]\njoin = [\"a:5001\", \"b:5001\"]\n"] {
        assert_eq!(resolve_valid(&[("--node-id", "4")], &[], file).join.value.len(), 2, "{file}");
    }
    // An initial member that has lost its disk rejoins with its original configuration file.
    let rejoining = resolve_valid(&[], &[("CHRONIK_JOIN", "localhost:5001")], &node_config_toml(3));
    assert_eq!(
        (rejoining.peers.len(), rejoining.raft_advertised),
        (3, Some(parse_address("localhost:5003")))
    );
}

#[test]
fn advertised_raft_address_is_routable() {
    let raft_advertised =
        |flags: &[(&'static str, &str)]| resolve_valid(flags, &[], "").raft_advertised.unwrap().to_string();
    let join = [("--join", "a:5001"), ("--node-id", "4")];
    assert_eq!(raft_advertised(&join), "127.0.0.1:5001");
    assert_eq!(raft_advertised(&[join[0], join[1], ("--raft-addr", "10.0.0.4:7000")]), "10.0.0.4:7000");
    let wildcard = [join[0], join[1], ("--raft-addr", "0.0.0.0:7000"), ("--advertise", "node4:9092")];
    assert_eq!(raft_advertised(&wildcard), "node4:7000");
    assert_eq!(
        raft_advertised(&[("--raft-addr", "10.0.0.1:7000")]),
        "10.0.0.1:7000",
        "a single node with a Raft listener"
    );
    assert_eq!(resolve_valid(&[], &[], "").raft_advertised, None);
}

#[test]
fn invalid_join_addresses_and_node_id_0_are_errors() {
    let join_errors =
        |join: &str, id: &str| resolve_errors(&[("--join", join), ("--node-id", id)], &[], "").join("\n");
    assert_eq!(join_errors("a", "4"), "--join: \"a\" has no port; expected host:port");
    assert_eq!(
        join_errors("0.0.0.0:5001", "4"),
        "--join: 0.0.0.0:5001 is not a routable address; specify the Raft listener of a node"
    );
    assert_eq!(join_errors(",", "4"), "--join: no address given; specify the Raft listener of a node");
    let without_id = resolve_errors(&[("--join", "a:5001")], &[], "");
    assert_eq!(without_id, ["this node has no id; set node_id in the file, CHRONIK_NODE_ID or --node-id"]);
}

#[test]
fn kafka_listener_uses_the_ip_version_of_the_advertised_address() {
    let listener =
        |advertised| resolve_valid(&[("--advertise", advertised)], &[], "").kafka.value.to_string();
    assert_eq!(["[fd01::1]", "10.0.0.1", "[::1]"].map(listener), ["[::]:9092", "0.0.0.0:9092", "[::1]:9092"]);
}

fn resolve_warnings(flags: &[(&'static str, &str)], file: &str) -> Vec<String> {
    resolve(flags, &[], file).1.warnings.iter().map(ToString::to_string).collect()
}

#[test]
fn variant_key_spellings_are_accepted_and_the_canonical_spelling_wins() {
    let file = "NODE_ID = 2\ndataDir = \"/srv\"\n[[peers]]\nID = 2\naddr = \"localhost:1\"\nraft-port = 2\n";
    let settings = resolve_valid(&[], &[], file);
    assert_eq!((settings.node_id.value, settings.peers[0].raft.port), (2, 2));
    assert_eq!(settings.data_dir.value, Path::new("/srv"));
    assert_eq!(resolve_warnings(&[], file), [""; 0]);
    let both = "kafka-port = 1\nkafka_port = 2\n";
    assert_eq!(
        resolve_errors(&[], &[], both),
        ["node.toml:1: kafka_port is already set at node.toml:2; keep only one"]
    );
}

#[test]
fn keys_after_the_last_peer_and_pasted_characters_get_specific_messages() {
    let after_peers = resolve_errors(&[], &[], &(node_config_toml(1) + "data_dir = \"/srv\"\n"));
    assert!(
        after_peers[0].ends_with("belongs to that peer; move it above the first table"),
        "{after_peers:?}"
    );
    let host = resolve_warnings(&[], &(node_config_toml(1) + "host = \"a\"\n"));
    assert!(host[0].ends_with("use addr = \"host:port\""), "{host:?}");
    for (file, cause) in
        [("rack =\u{a0}\"a\"", "non-breaking or zero-width space"), ("rack = “a”", "typographic quotes")]
    {
        let found = resolve_errors(&[], &[], file);
        assert!(found[0].contains(cause), "{found:?}");
    }
}

#[test]
fn kafka_log_dirs_rack_and_node_id_are_applied_unless_they_conflict() {
    let file = "[config]\nlog.dirs = \"/srv/kafka\"\nbroker.rack = \"r\"\nnode.id = 7\n";
    let settings = resolve_valid(&[], &[], file);
    assert_eq!(settings.data_dir.value, Path::new("/srv/kafka"));
    assert_eq!((settings.rack.unwrap().value.as_str(), settings.node_id.value), ("r", 7));
    let own = [("--data-dir", "/srv/own"), ("--rack", "own"), ("--node-id", "1")];
    assert_eq!(
        resolve_errors(&own, &[], file),
        [
            "node.toml:4: node.id conflicts with another setting: --node-id sets it to 1; keep only one",
            "node.toml:3: broker.rack conflicts with another setting: --rack sets it to own; keep only one",
            "node.toml:2: log.dirs conflicts with another setting: --data-dir sets the data directory to /srv/own; \
             keep only one",
        ]
    );
}

#[test]
fn an_empty_data_directory_is_rejected_while_the_default_one_has_data() {
    let file = |before: &str, after: &str| format!("{before}{}{after}", node_config_toml(3));
    for file in [file("data-dir = \"/srv\"\n", ""), file("", "[config]\nlog.dirs = \"/srv\"\n")] {
        let errors = resolve_errors(&[], &[], &file);
        assert!(errors[0].contains("/srv has no data, but the default directory ./data"), "{errors:?}");
        assert_eq!(resolve_valid(&[("--data-dir", "/srv")], &[], &file).data_dir.value, Path::new("/srv"));
    }
    let data_dir = |line: &str| resolve_valid(&[], &[], &file(line, "")).data_dir.value;
    assert_eq!(data_dir("data-dir = \"/moved\"\n"), Path::new("/moved"));
    assert_eq!(data_dir("data_dir = \"/srv\"\n"), Path::new("/srv"));
}

#[test]
fn tilde_expands_to_home_and_causes_a_warning_if_home_is_unset() {
    let flags = BTreeMap::from([("--config", "~/node.toml".to_owned())]);
    let environment = BTreeMap::from([("HOME".to_owned(), "/home/ada".to_owned())]);
    assert_eq!(config_path(&flags, &environment).unwrap().value, Path::new("/home/ada/node.toml"));
    assert!(
        resolve_warnings(&[("--data-dir", "~/data")], "")[0].contains("cannot expand the home directory")
    );
}
