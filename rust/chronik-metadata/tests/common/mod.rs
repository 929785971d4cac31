//! Shared helpers for the controller tests: a controller with registered brokers, and builders for commands.
#![allow(dead_code)]

use chronik_metadata::{
    Action, BrokerRegistration, Command, CommandId, CommandReply, Controller, CreateTopics, Endpoint,
    ItemError, NewTopic, ReplyBody, TopicDefaults,
};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, TopicId};

/// A controller and the offset of its next command.
pub(crate) struct TestController {
    pub(crate) controller: Controller,
    pub(crate) next_offset: i64,
}

impl TestController {
    /// Creates a controller at the latest level with brokers 1 to `brokers`, each in its own rack.
    pub(crate) fn new(brokers: i32) -> TestController {
        TestController::at_level(Level::LATEST, brokers)
    }

    /// Like `new`, but at the given cluster level.
    pub(crate) fn at_level(level: Level, brokers: i32) -> TestController {
        let mut fixture = TestController { controller: Controller::new(), next_offset: 0 };
        if level > Level::V1 {
            fixture.apply(Action::RaiseLevel { level });
        }
        for id in 1..=brokers {
            assert_eq!(fixture.apply(Action::RegisterBroker(broker_registration(id))).body, ReplyBody::Done);
        }
        fixture
    }

    pub(crate) fn apply(&mut self, action: Action) -> CommandReply {
        let command = Command { id: command_id(self.next_offset as u64), action };
        let reply = self.controller.apply(&command, Offset(self.next_offset));
        self.next_offset += 1;
        reply
    }

    /// Creates one topic and returns the error, if any.
    pub(crate) fn create_topic(&mut self, topic: NewTopic) -> Option<ItemError> {
        match self.apply(create_topics_action(vec![topic])).body {
            ReplyBody::TopicsCreated(mut outcomes) => outcomes.pop().expect("one outcome").1.err(),
            other => panic!("unexpected reply: {other:?}"),
        }
    }
}

pub(crate) fn command_id(sequence: u64) -> CommandId {
    CommandId { node: NodeId(1), incarnation: 7, sequence }
}

pub(crate) fn broker_registration(id: i32) -> BrokerRegistration {
    BrokerRegistration {
        id: NodeId(id),
        incarnation: 100 + id as u64,
        endpoint: Endpoint { host: "localhost".into(), port: 9_091 + id as u16 },
        pinned: Some(Endpoint { host: "localhost".into(), port: 19_091 + id as u16 }),
        peer: Some(Endpoint { host: "localhost".into(), port: 5_000 + id as u16 }),
        rack: Some(format!("rack-{id}")),
        directory: DirectoryId(1_000 + id as u128),
        votes: true,
    }
}

pub(crate) fn default_new_topic(name: &str, id: u128) -> NewTopic {
    NewTopic {
        name: name.into(),
        id: TopicId(id),
        partitions: -1,
        replication_factor: -1,
        assignments: vec![],
        configs: vec![],
    }
}

pub(crate) fn create_topics_action(topics: Vec<NewTopic>) -> Action {
    Action::CreateTopics(CreateTopics {
        topics,
        live: vec![],
        defaults: TopicDefaults { partitions: 1, replication_factor: -1 },
    })
}
