//! Streams groups under any order of events: no task is processed twice, and in the end every task is processed once.

use chronik_wire::messages::streams_common::TaskIds;
use proptest::prelude::*;

use super::streams::{TaskList, counting, flatten_tasks, heartbeat, joining, settings};
use super::*;

/// What happens next, to the member of that number.
#[derive(Debug, Clone, Copy)]
enum Event {
    Join(u8),
    Heartbeat(u8),
    /// The answer to a heartbeat gets lost.
    Lose(u8),
    Leave(u8),
    /// The member is silent until it is out.
    Vanish(u8),
    FailOver,
}

fn event() -> impl Strategy<Value = Event> {
    let member = 0..4_u8;
    prop_oneof![
        3 => member.clone().prop_map(Event::Join),
        8 => member.clone().prop_map(Event::Heartbeat),
        1 => member.clone().prop_map(Event::Lose),
        1 => member.clone().prop_map(Event::Leave),
        1 => member.prop_map(Event::Vanish),
        1 => Just(Event::FailOver),
    ]
}

/// A member as Kafka Streams plays it: it gives up what it is no longer told to have, and says so with its next
/// heartbeat.
#[derive(Debug, Default, Clone)]
struct Client {
    epoch: i32,
    active: Vec<TaskIds>,
    standby: Vec<TaskIds>,
}

struct Play {
    broker: TestBroker,
    clients: BTreeMap<u8, Client>,
}

impl Play {
    /// Two threads run in each process.
    fn process(member: u8) -> Option<String> {
        Some(format!("process {}", member / 2))
    }

    fn join(&mut self, member: u8) {
        let request = StreamsGroupHeartbeatRequest {
            process_id: Play::process(member),
            ..joining(&member.to_string(), counting())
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
            ..heartbeat(&member.to_string(), client.epoch)
        };
        self.send(member, request, lost);
    }

    fn send(&mut self, member: u8, request: StreamsGroupHeartbeatRequest, lost: bool) {
        let call = GroupCall::StreamsHeartbeat { request, creation: None };
        let GroupReply::StreamsHeartbeat { response, create } = self.broker.call(call, 0) else {
            panic!("a heartbeat is answered")
        };
        assert_eq!(create, None);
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
            // It gives up everything and joins again.
            ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH => self.join(member),
            ErrorCode::GROUP_ID_NOT_FOUND => drop(self.clients.remove(&member)),
            other => panic!("{other:?}: {response:?}"),
        }
    }

    fn processed(&self) -> TaskList {
        let mut all: TaskList =
            self.clients.values().flat_map(|client| flatten_tasks(Some(&client.active))).collect();
        all.sort();
        all
    }

    fn check(&self) {
        let all = self.processed();
        assert!(all.windows(2).all(|pair| pair[0] != pair[1]), "processed twice: {all:?}");
        for process in 0..2_u8 {
            let mut states = TaskList::new();
            for (_, client) in self.clients.iter().filter(|(member, _)| *member / 2 == process) {
                states.extend(flatten_tasks(Some(&client.active)));
                states.extend(flatten_tasks(Some(&client.standby)));
            }
            states.sort();
            assert!(states.windows(2).all(|pair| pair[0] != pair[1]), "twice in a process: {states:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn every_task_is_processed_once_in_the_end_and_never_twice(
        events in prop::collection::vec(event(), 1..60),
        standbys in 0..2_u8,
    ) {
        let replicas = standbys.to_string();
        let statics = [("group.streams.num.standby.replicas", replicas.as_str())];
        let mut play = Play { broker: TestBroker::with_config(settings(&statics, true)), clients: BTreeMap::new() };
        for event in events {
            match event {
                Event::Join(member) => play.join(member),
                Event::Heartbeat(member) => play.send_heartbeat(member, false),
                Event::Lose(member) => play.send_heartbeat(member, true),
                Event::Leave(member) => {
                    if play.clients.remove(&member).is_some() {
                        play.broker.call(
                            GroupCall::StreamsHeartbeat { request: heartbeat(&member.to_string(), -1), creation: None },
                            0,
                        );
                    }
                }
                Event::Vanish(member) => {
                    play.clients.remove(&member);
                    // Three heartbeats within a session of 45 s.
                    for _ in 0..4 {
                        play.broker.advance(15_000);
                        for other in 0..4 {
                            play.send_heartbeat(other, false);
                        }
                    }
                }
                Event::FailOver => play.broker.fail_over(),
            }
            play.check();
        }
        for _ in 0..12 {
            for member in 0..4 {
                play.send_heartbeat(member, false);
                play.check();
            }
        }
        if !play.clients.is_empty() {
            let all: TaskList = ["0", "1"]
                .iter()
                .flat_map(|part| (0..4).map(|partition| ((*part).to_owned(), partition)))
                .collect();
            prop_assert_eq!(play.processed(), all);
            let counts: Vec<usize> =
                play.clients.values().map(|client| flatten_tasks(Some(&client.active)).len()).collect();
            prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{:?}", counts);
        }
    }
}
