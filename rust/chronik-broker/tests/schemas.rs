//! The Schema Registry's topic in a cluster that was upgraded from an earlier release. `tests/registry/` in the Python
//! suite covers the REST API.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::rc::Rc;

use chronik_coordinator::registry::{Command, Mode, Outcome, RegistryError, code};
use chronik_metadata::{Action, DeleteTopics, NewTopic, SCHEMAS_TOPIC, TopicRef};
use chronik_replica::Acks;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::types::{NodeId, TopicId};

use crate::harness::{Options, TestCluster};

const ONE: NodeId = NodeId(1);
const TIMEOUT_MS: u64 = 10_000;

fn set_read_only(cluster: &mut TestCluster) -> Result<Outcome, RegistryError> {
    let client = Rc::clone(cluster.node(ONE).broker.schemas());
    let command = Command::SetMode { scope: String::new(), mode: Mode::ReadOnly, force: false };
    cluster.run(client.write(command, client.deadline_in(TIMEOUT_MS)))
}

fn mode_at(cluster: &mut TestCluster, node: NodeId) -> Mode {
    let client = Rc::clone(cluster.node(node).broker.schemas());
    cluster.run(client.read(client.deadline_in(TIMEOUT_MS))).unwrap().with(|state| state.effective_mode(""))
}

fn assert_write_fails(cluster: &mut TestCluster, remedy: &str) {
    let error = set_read_only(cluster).unwrap_err();
    assert!(error.code == code::STORE_FAILED && error.message.contains(remedy), "{error:?}");
    assert_eq!(mode_at(cluster, ONE), Mode::ReadWrite);
}

#[test]
fn application_topic_named_like_the_registry_topic_stays_an_ordinary_topic() {
    let mut cluster = TestCluster::start(1, &Options::default());
    // Creates the topic as an earlier release did, without the handler's check of reserved names.
    let topic = NewTopic {
        name: SCHEMAS_TOPIC.to_owned(),
        id: TopicId::ZERO,
        partitions: 1,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let (broker, deadline_ms) = (Rc::clone(&cluster.node(ONE).broker), cluster.now_ms() + TIMEOUT_MS);
    cluster.run(broker.create_topics(vec![topic], false, deadline_ms)).remove(0).1.unwrap();
    assert!(!broker.node().image().topic(SCHEMAS_TOPIC).unwrap().is_internal());

    let key = cluster.partition_key(SCHEMAS_TOPIC, 0);
    let batch = BatchBuilder::new().record(0, None, Some(b"not a registry record")).build_mut().unwrap();
    let appended = cluster.node(ONE).host.borrow_mut().append(key, batch, Acks::All, u64::MAX);
    cluster.run(appended).unwrap().unwrap();
    assert!(broker.node().undecodable.error().is_none());
    assert_write_fails(&mut cluster, "an application has a topic with that name");

    let deletion =
        Action::DeleteTopics(DeleteTopics { topics: vec![TopicRef::Name(SCHEMAS_TOPIC.to_owned())] });
    cluster.run(broker.call_controller(deletion, deadline_ms)).unwrap();
    assert_eq!(set_read_only(&mut cluster), Ok(Outcome::Done));
    assert!(broker.node().image().topic(SCHEMAS_TOPIC).unwrap().is_internal());
}
