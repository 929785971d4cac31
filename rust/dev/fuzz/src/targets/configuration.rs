//! Fuzzes the server's configuration: the file, environment variables and flags. Any input must yield either
//! consistent settings or a non-empty list of errors.

use std::collections::BTreeMap;

use chronik_node::{DirectoryContents, config_catalogue};
use chronik_server::settings::{ConfigInputs, Settings, format_errors};
use chronik_server::table::format_settings_table;
use chronik_server::{catalogue, check_kafka_key};

use crate::FuzzOutcome;

const FLAGS: &[&str] = &[
    "--config",
    "--node-id",
    "--bind",
    "--kafka-port",
    "--advertise",
    "--raft-addr",
    "--pinned-port",
    "--rack",
    "--data-dir",
    "--durability",
    "--shards",
    "--log",
    "--set",
];

/// Separates the file, the environment and the flags in an input.
const SEPARATOR: &str = "\n----\n";

/// Resolves settings from the input, which is text in three sections: the file, `NAME=value` lines for the
/// environment, and `--flag=value` lines.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let text = String::from_utf8_lossy(data);
    let mut parts = text.split(SEPARATOR);
    let file = parts.next().unwrap_or_default();
    let environment: BTreeMap<String, String> = parse_pairs(parts.next().unwrap_or_default()).collect();
    let flags: BTreeMap<&'static str, String> = parse_pairs(parts.next().unwrap_or_default())
        .filter_map(|(name, value)| Some((*FLAGS.iter().find(|flag| **flag == name)?, value)))
        .collect();
    let inputs = ConfigInputs {
        flags: &flags,
        environment: &environment,
        file: Some(("node", file)),
        cores: 4,
        check_kafka_key: &check_kafka_key,
        host_name: "machine",
        inspect: &|_| DirectoryContents::Nothing,
        read_file: &|_| Ok(file.to_owned()),
    };
    let (settings, findings) = Settings::resolve(&inputs);
    assert_eq!(
        settings.is_some(),
        findings.errors.is_empty(),
        "expected either settings or errors: {findings:?}"
    );
    let error_report = format_errors(&findings);
    for finding in findings.errors.iter().chain(&findings.warnings).chain(&findings.notes) {
        assert!(!finding.to_string().is_empty());
    }
    let Some(settings) = settings else {
        assert!(!error_report.is_empty());
        return FuzzOutcome::Rejected;
    };
    assert_eq!(
        Settings::resolve(&inputs).0.as_ref(),
        Some(&settings),
        "the same inputs give different settings"
    );
    assert!(format_settings_table(&settings).lines().count() > 10);
    assert!((1..=settings.replication_factor.value).contains(&settings.min_insync_replicas.value));
    assert!(settings.peers.is_empty() || settings.peers.iter().any(|peer| peer.id == settings.node_id.value));
    FuzzOutcome::Accepted
}

fn parse_pairs(lines: &str) -> impl Iterator<Item = (String, String)> {
    lines
        .lines()
        .filter_map(|line| line.split_once('='))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// Returns both layouts of the file, every environment variable, every flag, and every Kafka configuration
/// key with its default.
pub fn seeds() -> Vec<Vec<u8>> {
    let cluster = "node_id = 1\ndata_dir = \"/d\"\n[bind]\nkafka = \"0.0.0.0:9092\"\n[advertise]\nkafka = \"a:9092\"\n\
                   [[peers]]\nid = 1\naddr = \"a:9092\"\nraft_port = 5001\n\
                   [[peers]]\nid = 2\nkafka = \"b:9092\"\nraft = \"b:5001\"\n";
    let nested = "[cluster]\nenabled = false\nnode_id = 0x7\nrack = 'r'\nsegment_size = \"1GB\"\n\
                  [config]\nlog.retention.ms = 5\n\"num.partitions\" = \"3\"\n";
    let variables: String = catalogue::variables().map(|variable| format!("{variable}=1\n")).collect();
    let peers =
        "CHRONIK_CLUSTER_PEERS=a:9092:5001,b:9093:5002\nCHRONIK_NODE_ID=2\nCHRONIK_RAFT_PEERS=1@a:6001\n";
    let flags: String = FLAGS.iter().map(|flag| format!("{flag}=1\n")).collect();
    let good_flags =
        "--node-id=1\n--bind=127.0.0.1:0\n--durability=os\n--log=info,raft=warn\n--set=num.partitions=3\n";
    let kraft = "node.id=1\ncontroller.quorum.voters=1@a:9093,\\\n  2@b:9093\ncontroller.listener.names=C\n\
        listeners=S://:9092,C://:9093\nlistener.security.protocol.map=S:SASL_PLAINTEXT\n\
        broker.rack=${env:R}\n";
    let image = "R=r\nKAFKA_CFG_NUM_PARTITIONS=3\nKAFKA_OPTS=-Djava.security.auth.login.config=/j\n";
    let defaults = config_catalogue::broker_keys().iter();
    let defaults: String =
        defaults.map(|key| format!("\"{}\" = \"{}\"\n", key.name, key.default.unwrap_or_default())).collect();
    [
        cluster.to_owned(),
        nested.to_owned(),
        format!("{SEPARATOR}{variables}"),
        format!("{SEPARATOR}{peers}"),
        format!("{SEPARATOR}{SEPARATOR}{flags}"),
        format!("{SEPARATOR}{SEPARATOR}{good_flags}"),
        format!("[config]\n{defaults}"),
        format!("{kraft}{SEPARATOR}{image}"),
    ]
    .into_iter()
    .map(String::into_bytes)
    .collect()
}
