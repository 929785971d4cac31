//! Tests of AlterConfigs, IncrementalAlterConfigs and ListConfigResources.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_configs as legacy;
use chronik_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use chronik_wire::messages::incremental_alter_configs as incremental;
use chronik_wire::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;
const DYNAMIC_TOPIC: i8 = 1;
const DYNAMIC_BROKER: i8 = 2;
const DEFAULT: i8 = 5;
const DYNAMIC_GROUP: i8 = 8;

type Op<'a> = (&'a str, i8, Option<&'a str>);

fn config_change(kind: i8, name: &str, ops: &[Op<'_>]) -> incremental::AlterConfigsResource {
    let op = |(name, operation, value): &Op<'_>| incremental::AlterableConfig {
        name: (*name).to_owned(),
        config_operation: *operation,
        value: value.map(str::to_owned),
    };
    incremental::AlterConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configs: ops.iter().map(op).collect(),
    }
}

fn alter_configs(
    cluster: &mut TestCluster,
    node: i32,
    resources: Vec<incremental::AlterConfigsResource>,
    validate_only: bool,
) -> Vec<ErrorCode> {
    let request = IncrementalAlterConfigsRequest { resources, validate_only };
    let response = cluster.call(NodeId(node), 1, &request);
    response.responses.into_iter().map(|response| response.error_code).collect()
}

/// Returns the value and the config source of a key, as DescribeConfigs reports them at `node`.
fn describe_config(
    cluster: &mut TestCluster,
    node: i32,
    kind: i8,
    name: &str,
    key: &str,
) -> (Option<String>, i8) {
    let resource = DescribeConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configuration_keys: Some(vec![key.to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let result = cluster.call(NodeId(node), 4, &request).results.remove(0);
    assert_eq!(result.error_code, ErrorCode::NONE, "{result:?}");
    let config = &result.configs[0];
    (config.value.clone(), config.config_source)
}

fn some_string(text: &str) -> Option<String> {
    Some(text.to_owned())
}

#[test]
fn incremental_changes_apply_at_every_node_and_replica_before_the_response() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let ops = [("min.insync.replicas", SET, Some("2")), ("cleanup.policy", APPEND, Some("compact"))];
    assert_eq!(
        alter_configs(&mut cluster, 2, vec![config_change(TOPIC, "t", &ops)], false),
        [ErrorCode::NONE]
    );
    let key = cluster.partition_key("t", 0);
    for node in 1..=3 {
        // No time has passed since the response, which is sent only after every node has applied the change.
        let settings = cluster.node(NodeId(node)).host.borrow().view(key).expect("hosted").settings;
        assert_eq!(settings.min_insync_replicas, 2, "node {node}");
        let policy = describe_config(&mut cluster, node, TOPIC, "t", "cleanup.policy");
        assert_eq!(policy, (some_string("delete,compact"), DYNAMIC_TOPIC));
    }
    let ops = [("min.insync.replicas", DELETE, None), ("cleanup.policy", SUBTRACT, Some("delete"))];
    assert_eq!(
        alter_configs(&mut cluster, 3, vec![config_change(TOPIC, "t", &ops)], false),
        [ErrorCode::NONE]
    );
    assert_eq!(
        describe_config(&mut cluster, 1, TOPIC, "t", "min.insync.replicas"),
        (some_string("1"), DEFAULT)
    );
    assert_eq!(
        describe_config(&mut cluster, 1, TOPIC, "t", "cleanup.policy"),
        (some_string("compact"), DYNAMIC_TOPIC)
    );
}

#[test]
fn legacy_alter_configs_replaces_the_whole_configuration() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("segment.ms", "60000")]);
    let config = |name: &str, value: &str| legacy::AlterableConfig {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    };
    let resource = |kind, name: &str, configs| legacy::AlterConfigsResource {
        resource_type: kind,
        resource_name: name.to_owned(),
        configs,
    };
    let resources = vec![
        resource(TOPIC, "t", vec![config("retention.ms", "7000")]),
        resource(BROKER, "1", vec![config("log.flush.interval.messages", "4711")]),
    ];
    let request = AlterConfigsRequest { resources, validate_only: false };
    for version in 0..=2 {
        let response = cluster.call(NodeId(1), version, &request);
        assert!(response.responses.iter().all(|result| result.error_code.is_none()), "{response:?}");
    }
    assert_eq!(
        describe_config(&mut cluster, 2, TOPIC, "t", "retention.ms"),
        (some_string("7000"), DYNAMIC_TOPIC)
    );
    assert_eq!(
        describe_config(&mut cluster, 2, TOPIC, "t", "segment.ms").1,
        DEFAULT,
        "omitted keys are reset"
    );
    let flush = describe_config(&mut cluster, 1, BROKER, "1", "log.flush.interval.messages");
    assert_eq!(flush, (some_string("4711"), DYNAMIC_BROKER));
    assert_ne!(
        describe_config(&mut cluster, 2, BROKER, "2", "log.flush.interval.messages").1,
        DYNAMIC_BROKER
    );
}

#[test]
fn validate_only_reports_the_result_and_changes_nothing() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let good = config_change(TOPIC, "t", &[("retention.ms", SET, Some("7"))]);
    let bad = config_change(TOPIC, "t", &[("retention.ms", SET, Some("soon"))]);
    assert_eq!(alter_configs(&mut cluster, 2, vec![good], true), [ErrorCode::NONE]);
    assert_eq!(alter_configs(&mut cluster, 2, vec![bad], true), [ErrorCode::INVALID_CONFIG]);
    assert_eq!(describe_config(&mut cluster, 2, TOPIC, "t", "retention.ms").1, DEFAULT);
}

#[test]
fn invalid_changes_get_kafka_error_codes_without_affecting_other_resources() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    cluster.create_topic("u", 1, &[]);
    let set = |name, value| [(name, SET, Some(value))];
    let cases = [
        (config_change(TOPIC, "t", &set("no.such.key", "1")), ErrorCode::INVALID_CONFIG),
        (config_change(TOPIC, "t", &set("retention.ms", "soon")), ErrorCode::INVALID_CONFIG),
        (config_change(TOPIC, "t", &[("retention.ms", APPEND, Some("1"))]), ErrorCode::INVALID_CONFIG),
        (config_change(BROKER, "1", &set("node.id", "7")), ErrorCode::INVALID_REQUEST),
        (config_change(TOPIC, "t", &[("retention.ms", SET, None)]), ErrorCode::INVALID_REQUEST),
        (config_change(TOPIC, "t", &[("retention.ms", 9, Some("1"))]), ErrorCode::INVALID_REQUEST),
        (
            config_change(TOPIC, "t", &[("retention.ms", SET, Some("1")), ("retention.ms", DELETE, None)]),
            ErrorCode::INVALID_REQUEST,
        ),
        (config_change(BROKER, "", &set("num.replica.fetchers", "0")), ErrorCode::INVALID_REQUEST),
        (
            config_change(BROKER, "", &set("max.connections.per.ip.overrides", "many")),
            ErrorCode::INVALID_REQUEST,
        ),
        (config_change(BROKER, "2", &set("log.retention.ms", "7")), ErrorCode::INVALID_REQUEST),
        (config_change(BROKER, "one", &set("log.retention.ms", "7")), ErrorCode::INVALID_REQUEST),
        (config_change(8, "1", &set("root", "INFO")), ErrorCode::INVALID_REQUEST),
        (config_change(GROUP, "", &set("share.auto.offset.reset", "earliest")), ErrorCode::INVALID_REQUEST),
        (config_change(GROUP, "g", &set("share.auto.offset.reset", "none")), ErrorCode::INVALID_CONFIG),
        (config_change(GROUP, "g", &set("share.session.timeout.ms", "44999")), ErrorCode::INVALID_CONFIG),
        (config_change(GROUP, "g", &set("share.delivery.count.limit", "11")), ErrorCode::INVALID_CONFIG),
        (config_change(GROUP, "g", &set("retention.ms", "1")), ErrorCode::INVALID_CONFIG),
        (config_change(TOPIC, "absent", &set("retention.ms", "7")), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (config_change(TOPIC, "bad name", &set("retention.ms", "7")), ErrorCode::INVALID_TOPIC_EXCEPTION),
    ];
    for (index, (case, expected)) in cases.into_iter().enumerate() {
        let good = config_change(TOPIC, "u", &set("retention.ms", "77"));
        let codes = alter_configs(&mut cluster, 1, vec![case.clone(), good], false);
        assert_eq!(codes, [expected, ErrorCode::NONE], "case {index}: {case:?}");
    }
    let twice = || config_change(TOPIC, "u", &set("retention.ms", "1"));
    assert_eq!(
        alter_configs(&mut cluster, 1, vec![twice(), twice()], false),
        [ErrorCode::INVALID_REQUEST; 2]
    );
    assert_eq!(describe_config(&mut cluster, 1, TOPIC, "t", "retention.ms").1, DEFAULT);
    assert_eq!(describe_config(&mut cluster, 1, TOPIC, "u", "retention.ms").0, some_string("77"));
}

#[test]
fn empty_broker_name_changes_the_cluster_wide_default() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    let all = config_change(BROKER, "", &[("log.retention.ms", SET, Some("9000"))]);
    assert_eq!(alter_configs(&mut cluster, 3, vec![all], false), [ErrorCode::NONE]);
    for node in 1..=3 {
        assert_eq!(describe_config(&mut cluster, node, TOPIC, "t", "retention.ms"), (some_string("9000"), 3));
    }
}

#[test]
fn group_config_can_be_set_before_the_group_exists() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let key = "share.record.lock.duration.ms";
    assert_eq!(describe_config(&mut cluster, 1, GROUP, "g", key), (some_string("30000"), DEFAULT));
    let ops = [(key, SET, Some("20000")), ("share.auto.offset.reset", SET, Some("by_duration:PT1H"))];
    assert_eq!(
        alter_configs(&mut cluster, 2, vec![config_change(GROUP, "g", &ops)], false),
        [ErrorCode::NONE]
    );
    for node in 1..=3 {
        assert_eq!(
            describe_config(&mut cluster, node, GROUP, "g", key),
            (some_string("20000"), DYNAMIC_GROUP)
        );
        assert_eq!(describe_config(&mut cluster, node, GROUP, "other", key), (some_string("30000"), DEFAULT));
    }
    let request = ListConfigResourcesRequest { resource_types: vec![GROUP] };
    let listed = cluster.call(NodeId(3), 1, &request).config_resources;
    assert_eq!(listed.len(), 1);
    assert_eq!((listed[0].resource_type, listed[0].resource_name.as_str()), (GROUP, "g"));
    let ops = [(key, DELETE, None), ("share.auto.offset.reset", DELETE, None)];
    assert_eq!(
        alter_configs(&mut cluster, 1, vec![config_change(GROUP, "g", &ops)], false),
        [ErrorCode::NONE]
    );
    assert_eq!(cluster.call(NodeId(3), 1, &request).config_resources, []);
}

#[test]
fn config_resources_are_listed_by_type() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("b", 1, &[]);
    cluster.create_topic("a", 1, &[]);
    let mut list = |version, kinds: &[i8]| {
        let request = ListConfigResourcesRequest { resource_types: kinds.to_vec() };
        let response = cluster.call(NodeId(2), version, &request);
        let resources = response
            .config_resources
            .into_iter()
            .map(|resource| (resource.resource_type, resource.resource_name));
        (response.error_code, resources.collect::<Vec<_>>())
    };
    let topics = [(TOPIC, "a".to_owned()), (TOPIC, "b".to_owned())];
    assert_eq!(list(1, &[TOPIC]), (ErrorCode::NONE, topics.to_vec()));
    let (code, all) = list(1, &[]);
    assert_eq!((code, all.len()), (ErrorCode::NONE, 2 + 3 + 3));
    assert!(all.contains(&(BROKER, "3".to_owned())));
    assert_eq!(list(0, &[]), (ErrorCode::NONE, vec![]));
    assert_eq!(list(1, &[TOPIC, 77]), (ErrorCode::UNSUPPORTED_VERSION, vec![]));
}
