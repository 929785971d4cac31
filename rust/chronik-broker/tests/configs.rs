//! Tests that DescribeConfigs reports each key with its value, source and type, and that dynamic broker
//! configuration reaches the replicas.

use std::collections::BTreeMap;

use crate::harness::{Options, TestCluster};
use chronik_metadata::{Action, AlterConfigs, ConfigChange, ConfigResource, ConfigUpdate, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult,
};
use chronik_wire::types::NodeId;

const VERSION: i16 = 4;
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const STATIC: i8 = 4;
const DEFAULT: i8 = 5;
const LONG: i8 = 5;

fn config_resource(resource_type: i8, name: &str, keys: Option<&[&str]>) -> DescribeConfigsResource {
    DescribeConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configuration_keys: keys.map(|keys| keys.iter().map(|key| (*key).to_owned()).collect()),
    }
}

fn describe_configs(
    cluster: &mut TestCluster,
    version: i16,
    resource: DescribeConfigsResource,
) -> DescribeConfigsResult {
    let request = DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: version >= 3,
    };
    cluster.call(NodeId(2), version, &request).results.pop().expect("one result")
}

fn find_config_entry<'a>(result: &'a DescribeConfigsResult, name: &str) -> &'a DescribeConfigsResourceResult {
    result.configs.iter().find(|config| config.name == name).unwrap_or_else(|| panic!("{name} is missing"))
}

fn cluster_with_static_configs() -> TestCluster {
    let config = BTreeMap::from([
        ("log.retention.hours".to_owned(), "2".to_owned()),
        ("ssl.key.password".to_owned(), "secret".to_owned()),
        ("super.users".to_owned(), "User:admin".to_owned()),
        ("listener.name.a.ssl.client.auth".to_owned(), "required".to_owned()),
        ("listener.name.a.plain.sasl.jaas.config".to_owned(), "secret".to_owned()),
    ]);
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[("segment.ms", "60000")]);
    cluster
}

#[test]
fn a_topic_shows_every_key_with_value_source_and_type() {
    let mut cluster = cluster_with_static_configs();
    for version in 1..=VERSION {
        let result = describe_configs(&mut cluster, version, config_resource(TOPIC, "t", None));
        assert_eq!((result.error_code, result.resource_name.as_str()), (ErrorCode::NONE, "t"));
        let bytes = find_config_entry(&result, "retention.bytes");
        assert_eq!(
            (bytes.value.as_deref(), bytes.config_source, bytes.read_only),
            (Some("-1"), DEFAULT, false)
        );
        let own = find_config_entry(&result, "segment.ms");
        assert_eq!((own.value.as_deref(), own.config_source), (Some("60000"), 1));
        let inherited = find_config_entry(&result, "retention.ms");
        assert_eq!((inherited.value.as_deref(), inherited.config_source), (Some("7200000"), STATIC));
        assert_eq!(inherited.synonyms[0].name, "log.retention.hours");
        assert_eq!(find_config_entry(&result, "max.message.bytes").value.as_deref(), Some("1048588"));
        assert!(result.configs.iter().all(|config| config.name != "internal.segment.bytes"));
        if version >= 3 {
            assert_eq!(bytes.config_type, LONG);
            assert!(bytes.documentation.as_ref().is_some_and(|text| text.starts_with("Long")));
        }
    }
}

#[test]
fn only_requested_keys_are_described() {
    let mut cluster = cluster_with_static_configs();
    let result = describe_configs(
        &mut cluster,
        VERSION,
        config_resource(TOPIC, "t", Some(&["cleanup.policy", "no.such.key"])),
    );
    assert_eq!(result.configs.len(), 1);
    assert_eq!(result.configs[0].name, "cleanup.policy");
}

#[test]
fn broker_describes_its_static_config_and_hides_sensitive_values() {
    let mut cluster = cluster_with_static_configs();
    let result = describe_configs(&mut cluster, VERSION, config_resource(BROKER, "2", None));
    assert_eq!(result.error_code, ErrorCode::NONE);
    let listeners = find_config_entry(&result, "advertised.listeners");
    assert_eq!(listeners.value.as_deref(), Some("PLAINTEXT://127.0.0.1:10002"));
    assert_eq!((listeners.config_source, listeners.read_only), (STATIC, true));
    assert_eq!(find_config_entry(&result, "node.id").value.as_deref(), Some("2"));
    assert_eq!(find_config_entry(&result, "broker.rack").value.as_deref(), Some("rack-2"));
    assert_eq!(find_config_entry(&result, "auto.create.topics.enable").value.as_deref(), Some("true"));
    assert!(!find_config_entry(&result, "log.retention.ms").read_only, "the key is dynamically updatable");
    for name in ["ssl.key.password", "super.users", "listener.name.a.plain.sasl.jaas.config"] {
        let secret = find_config_entry(&result, name);
        assert_eq!(
            (secret.value.as_deref(), secret.is_sensitive, secret.config_source),
            (None, true, STATIC)
        );
        assert!(secret.synonyms.iter().all(|synonym| synonym.value.is_none()));
    }
    let listener_config = find_config_entry(&result, "listener.name.a.ssl.client.auth");
    assert_eq!((listener_config.value.as_deref(), listener_config.config_source), (Some("required"), STATIC));
    assert_eq!(listener_config.synonyms[1].name, "ssl.client.auth");
}

#[test]
fn invalid_resources_get_per_resource_errors() {
    let mut cluster = cluster_with_static_configs();
    let cases = [
        (config_resource(TOPIC, "absent", None), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (config_resource(TOPIC, "bad name", None), ErrorCode::INVALID_TOPIC_EXCEPTION),
        (config_resource(BROKER, "1", None), ErrorCode::INVALID_REQUEST),
        (config_resource(BROKER, "two", None), ErrorCode::INVALID_REQUEST),
        (config_resource(8, "2", None), ErrorCode::INVALID_REQUEST),
        (config_resource(BROKER, "", None), ErrorCode::NONE),
    ];
    for (resource, expected) in cases {
        let label = format!("{resource:?}");
        let result = describe_configs(&mut cluster, VERSION, resource);
        assert_eq!(result.error_code, expected, "{label}");
        assert!(result.configs.is_empty());
    }
}

#[test]
fn isolated_node_does_not_describe_topic_configs() {
    let mut cluster = cluster_with_static_configs();
    cluster.isolate(NodeId(2));
    let result = describe_configs(&mut cluster, VERSION, config_resource(TOPIC, "t", None));
    assert_eq!(result.error_code, ErrorCode::LEADER_NOT_AVAILABLE);
}

fn override_broker_config(cluster: &mut TestCluster, broker: Option<NodeId>, name: &str, value: &str) {
    let change = ConfigChange {
        resource: ConfigResource::Broker(broker),
        change: ConfigUpdate::Replace(vec![(name.to_owned(), Some(value.to_owned()))]),
    };
    let action = Action::AlterConfigs(AlterConfigs::new(vec![change]));
    let broker = cluster.node(NodeId(1)).broker.clone();
    let deadline_ms = cluster.now_ms() + 5_000;
    let reply = cluster.run(async move { broker.call_controller(action, deadline_ms).await });
    let ReplyBody::ConfigsAltered(altered) = reply.expect("the controller responds").body else {
        panic!("another reply was expected")
    };
    assert!(altered.iter().all(|(_, outcome)| outcome.is_ok()), "{altered:?}");
}

#[test]
fn dynamic_broker_config_reaches_existing_replicas() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("plain", 1, &[]);
    cluster.create_topic("own", 1, &[("min.insync.replicas", "1")]);
    let effective_min_isr = |cluster: &TestCluster, topic: &str| -> Vec<usize> {
        let key = cluster.partition_key(topic, 0);
        let settings =
            |node: &crate::harness::TestNode| node.host.borrow().view(key).expect("hosted").settings;
        cluster.nodes.values().map(|node| settings(node).min_insync_replicas).collect()
    };
    assert_eq!(effective_min_isr(&cluster, "plain"), [1, 1, 1]);
    override_broker_config(&mut cluster, None, "min.insync.replicas", "2");
    cluster.wait_for("every replica to apply the default", |cluster| {
        effective_min_isr(cluster, "plain") == [2, 2, 2]
    });
    override_broker_config(&mut cluster, Some(NodeId(3)), "min.insync.replicas", "3");
    cluster
        .wait_for("node 3 to apply its override", |cluster| effective_min_isr(cluster, "plain") == [2, 2, 3]);
    assert_eq!(effective_min_isr(&cluster, "own"), [1, 1, 1], "a topic's own setting wins");
}
