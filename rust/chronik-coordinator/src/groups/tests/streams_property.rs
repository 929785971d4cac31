//! Property test for streams groups under random sequences of events. No task may be active on two members at
//! the same time, and eventually every task is active on exactly one member.

use chronik_wire::messages::streams_common::TaskIds;
use proptest::prelude::*;

use super::streams::{
    TaskList, flatten_tasks, heartbeat_request, join_heartbeat_request, stateful_topology, streams_config,
};
use super::*;

/// A random event. The number identifies the member.
#[derive(Debug, Clone, Copy)]
enum Event {
    Join(u8),
    Heartbeat(u8),
    /// The member sends a heartbeat, but the response is lost.
    ResponseLost(u8),
    Leave(u8),
    /// The member stops sending heartbeats until its session expires.
    Crash(u8),
    FailOver,
}

fn any_event() -> impl Strategy<Value = Event> {
    let member = 0..4_u8;
    prop_oneof![
        3 => member.clone().prop_map(Event::Join),
        8 => member.clone().prop_map(Event::Heartbeat),
        1 => member.clone().prop_map(Event::ResponseLost),
        1 => member.clone().prop_map(Event::Leave),
        1 => member.prop_map(Event::Crash),
        1 => Just(Event::FailOver),
    ]
}

/// A member that behaves like Kafka Streams: it drops the tasks that are no longer in its assignment, and
/// reports this in its next heartbeat.
#[derive(Debug, Default, Clone)]
struct Client {
    epoch: i32,
    active: Vec<TaskIds>,
    standby: Vec<TaskIds>,
}

struct StreamsSimulation {
    broker: TestBroker,
    clients: BTreeMap<u8, Client>,
}

impl StreamsSimulation {
    /// Returns the member's process id. Each process runs two members, which represent stream threads.
    fn process_id(member: u8) -> Option<String> {
        Some(format!("process {}", member / 2))
    }

    fn join(&mut self, member: u8) {
        let request = StreamsGroupHeartbeatRequest {
            process_id: StreamsSimulation::process_id(member),
            ..join_heartbeat_request(&member.to_string(), stateful_topology())
        };
        self.clients.insert(member, Client::default());
        self.send(member, request, false);
    }

    fn send_heartbeat(&mut self, member: u8, lost: bool) {
        let Some(client) = self.clients.get(&member) else { return };
        let request = StreamsGroupHeartbeatRequest {
            active_tasks: Some(client.active.clone()),
            standby_tasks: Some(client.standby.clone()),
            warmup_tasks: Some(vec![]),
            ..heartbeat_request(&member.to_string(), client.epoch)
        };
        self.send(member, request, lost);
    }

    fn send(&mut self, member: u8, request: StreamsGroupHeartbeatRequest, lost: bool) {
        let call = GroupCall::StreamsHeartbeat { request, creation_errors: None };
        let GroupReply::StreamsHeartbeat { response, topics_to_create } = self.broker.call(call, 0) else {
            panic!("unexpected reply type")
        };
        assert_eq!(topics_to_create, None);
        if lost {
            return;
        }
        match response.error_code {
            ErrorCode::NONE => {
                let client = self.clients.entry(member).or_default();
                client.epoch = response.member_epoch;
                client.active = response.active_tasks.unwrap_or_else(|| client.active.clone());
                client.standby = response.standby_tasks.unwrap_or_else(|| client.standby.clone());
            }
            // The member was fenced or removed, so it drops all tasks and rejoins.
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => self.join(member),
            ErrorCode::GROUP_ID_NOT_FOUND => drop(self.clients.remove(&member)),
            other => panic!("{other:?}: {response:?}"),
        }
    }

    fn active_tasks(&self) -> TaskList {
        let mut all: TaskList =
            self.clients.values().flat_map(|client| flatten_tasks(Some(&client.active))).collect();
        all.sort();
        all
    }

    fn assert_no_duplicate_tasks(&self) {
        let all = self.active_tasks();
        assert!(all.windows(2).all(|pair| pair[0] != pair[1]), "a task is active on two members: {all:?}");
        for process in 0..2_u8 {
            let mut tasks = TaskList::new();
            for (_, client) in self.clients.iter().filter(|(member, _)| *member / 2 == process) {
                tasks.extend(flatten_tasks(Some(&client.active)));
                tasks.extend(flatten_tasks(Some(&client.standby)));
            }
            tasks.sort();
            assert!(
                tasks.windows(2).all(|pair| pair[0] != pair[1]),
                "a process has two copies of a task: {tasks:?}"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn every_task_is_eventually_active_and_never_on_two_members(
        events in prop::collection::vec(any_event(), 1..60),
        standbys in 0..2_u8,
    ) {
        let replicas = standbys.to_string();
        let static_configs = [("group.streams.num.standby.replicas", replicas.as_str())];
        let mut simulation = StreamsSimulation {
            broker: TestBroker::with_config(streams_config(&static_configs, true)),
            clients: BTreeMap::new(),
        };
        for event in events {
            match event {
                Event::Join(member) => simulation.join(member),
                Event::Heartbeat(member) => simulation.send_heartbeat(member, false),
                Event::ResponseLost(member) => simulation.send_heartbeat(member, true),
                Event::Leave(member) => {
                    if simulation.clients.remove(&member).is_some() {
                        simulation.broker.call(
                            GroupCall::StreamsHeartbeat {
                                request: heartbeat_request(&member.to_string(), -1),
                                creation_errors: None,
                            },
                            0,
                        );
                    }
                }
                Event::Crash(member) => {
                    simulation.clients.remove(&member);
                    // Let the 45 s session expire, while the other members send a heartbeat every 15 s.
                    for _ in 0..4 {
                        simulation.broker.advance_clock(15_000);
                        for other in 0..4 {
                            simulation.send_heartbeat(other, false);
                        }
                    }
                }
                Event::FailOver => simulation.broker.fail_over(),
            }
            simulation.assert_no_duplicate_tasks();
        }
        for _ in 0..12 {
            for member in 0..4 {
                simulation.send_heartbeat(member, false);
                simulation.assert_no_duplicate_tasks();
            }
        }
        if !simulation.clients.is_empty() {
            let all: TaskList = ["0", "1"]
                .iter()
                .flat_map(|subtopology_id| (0..4).map(|partition| ((*subtopology_id).to_owned(), partition)))
                .collect();
            prop_assert_eq!(simulation.active_tasks(), all);
            let counts: Vec<usize> =
                simulation.clients.values().map(|client| flatten_tasks(Some(&client.active)).len()).collect();
            prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{:?}", counts);
        }
    }
}
