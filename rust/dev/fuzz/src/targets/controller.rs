//! Fuzzes the metadata controller: the encodings of its commands, replies and snapshots, and its state
//! machine.

use bytes::Bytes;
use chronik_metadata::{
    Action, AlterConfigs, BrokerRegistration, Command, CommandId, CommandReply, ConfigChange, ConfigOp,
    ConfigOpKind, ConfigResource, ConfigUpdate, Controller, CreateTopics, DeleteTopics, ElectUnclean,
    Endpoint, NewTopic, TopicDefaults, TopicRef, UncleanElection,
};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionIndex, TopicId};

use crate::FuzzOutcome;
use crate::input::Input;

/// The maximum number of commands per input.
const COMMANDS_MAX: usize = 64;

/// Applies `data` as a log of commands, each preceded by a 16-bit length. A command that cannot be decoded
/// must change nothing. The same bytes are then decoded as a reply and as a snapshot.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut controller = Controller::new();
    let mut input = Input::new(data);
    let mut accepted = false;
    for offset in 0..COMMANDS_MAX as i64 {
        if input.is_empty() {
            break;
        }
        let length = usize::from(input.u16());
        accepted |= apply_and_check_command(
            &mut controller,
            &Bytes::copy_from_slice(input.take(length)),
            Offset(offset),
        );
    }
    check_snapshot_round_trip(&controller);
    if let Ok(reply) = CommandReply::decode(&Bytes::copy_from_slice(data)) {
        assert_eq!(reply.encode().as_deref(), Ok(data), "the reply encoding is not canonical");
    }
    if let Ok(restored) = Controller::restore(&Bytes::copy_from_slice(data)) {
        assert_eq!(restored.snapshot(), data, "the snapshot encoding is not canonical");
    }
    FuzzOutcome::accepted_if(accepted)
}

fn apply_and_check_command(controller: &mut Controller, bytes: &Bytes, offset: Offset) -> bool {
    let Ok(command) = Command::decode(bytes) else {
        let before = controller.image();
        assert!(controller.apply_bytes(bytes, offset).is_err());
        assert_eq!(controller.image(), before);
        return false;
    };
    assert_eq!(command.encode().as_ref(), Ok(bytes), "the command encoding is not canonical");
    let cached_reply = controller.cached_reply(command.id).cloned();
    let dry_run_reply = controller.dry_run(&command.action);
    let mut replica = controller.clone();
    let reply = controller.apply(&command, offset);
    assert_eq!(replica.apply_bytes(bytes, offset), Ok(reply.clone()), "two replicas differ");
    assert_eq!(&replica, controller, "two replicas differ");
    match cached_reply {
        Some(cached_reply) => {
            assert_eq!(reply, cached_reply, "a duplicate command must get the cached reply")
        }
        None => assert_eq!(reply.body, dry_run_reply.body, "the dry run must match the real reply"),
    }
    let bytes = reply.encode().expect("a reply to a bounded command is bounded");
    assert_eq!(CommandReply::decode(&bytes), Ok(reply));
    true
}

/// Checks that a snapshot restores to an equal controller with an identical snapshot. Replicas compare
/// snapshots byte by byte, and a restored replica must behave like the others.
fn check_snapshot_round_trip(controller: &Controller) {
    let snapshot = controller.snapshot();
    let restored = Controller::restore(&snapshot).expect("our own snapshot restores");
    assert_eq!(&restored, controller);
    assert_eq!(restored.snapshot(), snapshot);
}

/// Returns commands of the main kinds, individually and as one log, with their replies and the resulting
/// snapshot.
pub fn seeds() -> Vec<Vec<u8>> {
    let commands: Vec<Vec<u8>> = sample_actions().into_iter().enumerate().map(encode_with_length).collect();
    let mut seeds = vec![commands.concat()];
    let mut controller = Controller::new();
    for (sequence, action) in sample_actions().into_iter().enumerate() {
        let reply = controller.apply(&command(sequence, action), Offset(sequence as i64));
        seeds.push(reply.encode().expect("the reply is small").to_vec());
    }
    seeds.push(controller.snapshot().to_vec());
    seeds.extend(commands);
    seeds
}

fn command(sequence: usize, action: Action) -> Command {
    Command { id: CommandId { node: NodeId(1), incarnation: 7, sequence: sequence as u64 }, action }
}

fn encode_with_length((sequence, action): (usize, Action)) -> Vec<u8> {
    let bytes = command(sequence, action).encode().expect("the command is small");
    [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
}

fn sample_actions() -> Vec<Action> {
    let broker = |id: i32| {
        let endpoint = Endpoint { host: "localhost".to_owned(), port: 9092 };
        Action::RegisterBroker(BrokerRegistration {
            id: NodeId(id),
            incarnation: 1,
            pinned: Some(endpoint.clone()),
            peer: Some(endpoint.clone()),
            endpoint,
            rack: Some("r".to_owned()),
            directory: DirectoryId(id as u128),
            votes: id != 2,
        })
    };
    let topic = |name: &str, assignments: Vec<(PartitionIndex, Vec<NodeId>)>| NewTopic {
        name: name.to_owned(),
        id: TopicId(name.len() as u128),
        partitions: if assignments.is_empty() { 2 } else { -1 },
        replication_factor: -1,
        assignments,
        configs: vec![("retention.ms".to_owned(), Some("5000".to_owned()))],
    };
    let manual = vec![(PartitionIndex(0), vec![NodeId(2), NodeId(1)])];
    let set = ConfigOp {
        name: "segment.bytes".to_owned(),
        kind: ConfigOpKind::Set,
        value: Some("1048576".to_owned()),
    };
    let append = ConfigOp {
        name: "cleanup.policy".to_owned(),
        kind: ConfigOpKind::Append,
        value: Some("compact".to_owned()),
    };
    let resource = |resource: ConfigResource, change: ConfigUpdate| ConfigChange { resource, change };
    let election = UncleanElection {
        node: NodeId(1),
        generation: 0,
        incarnation: 1,
        applied: 3,
        term: 9,
        first_generation: 1,
    };
    vec![
        Action::SetClusterId { cluster_id: "AAAAAAAAAAAAAAAAAAAAAA".to_owned() },
        broker(1),
        broker(2),
        broker(3),
        Action::CreateTopics(CreateTopics {
            topics: vec![topic("a", Vec::new()), topic("bb", manual)],
            live: vec![NodeId(1), NodeId(2)],
            defaults: TopicDefaults { partitions: 1, replication_factor: -1 },
        }),
        Action::AlterConfigs(AlterConfigs::new(vec![
            resource(ConfigResource::Topic("a".to_owned()), ConfigUpdate::Incremental(vec![set, append])),
            resource(
                ConfigResource::Broker(None),
                ConfigUpdate::Replace(vec![("log.retention.ms".to_owned(), Some("9".to_owned()))]),
            ),
        ])),
        Action::RaiseLevel { level: Level::V4 },
        Action::ElectUnclean(ElectUnclean {
            elections: [((TopicId(2), PartitionIndex(0)), election)].into(),
            live: vec![NodeId(1)],
        }),
        Action::AllocateProducerIds { broker: NodeId(1) },
        Action::DeleteTopics(DeleteTopics {
            topics: vec![TopicRef::Name("a".to_owned()), TopicRef::Id(TopicId(2))],
        }),
        Action::UnregisterBroker { id: NodeId(3) },
        Action::RaiseLevel { level: Level::V9 },
        Action::CreateTopics(CreateTopics {
            topics: vec![topic("ccc", Vec::new())],
            live: Vec::new(),
            defaults: TopicDefaults { partitions: 1, replication_factor: -1 },
        }),
        Action::StartDeletions(DeleteTopics { topics: vec![TopicRef::Id(TopicId(3))] }),
        Action::CompleteDeletions { topics: vec![TopicId(3)] },
    ]
}
