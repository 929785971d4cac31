"""Streams groups (KIP-1071): topologies, internal topics, task assignment and invalid requests."""

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, error_name
from ..configs import GROUP, SET, alter
from ..groups import commit, fetch_offsets, join
from ..members import LEAVE_EPOCH, STATIC_LEAVE_EPOCH, consumer_heartbeat, share_heartbeat
from ..messages import ConsumerGroupDescribeRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest
from ..normalize import ask_normalized, normalize

NO_TASKS: dict[str, Any] = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": []}


def joining(broker: Broker) -> Any:
    """The first heartbeat returns no tasks. Kafka assigns them in a later one, after it has checked the topics."""
    topic, group = broker.create_topic(partitions=2), broker.unique_name()
    return {
        "first": _streams_heartbeat(broker, group, "m", 0, **_join_fields(topic)),
        "described": ask_normalized(broker, StreamsGroupDescribeRequest, group_ids=[broker.unique_name("unknown")]),
        "leaves": _streams_heartbeat(broker, group, "m", LEAVE_EPOCH),
    }


def versions(broker: Broker) -> Any:
    """Each version of both requests, in a group that overrides the settings that heartbeats return."""
    topic, results = broker.create_topic(), {}
    settings = (("streams.task.offset.interval.ms", SET, "20000"), ("streams.acceptable.recovery.lag", SET, "77"))
    for version, fields in enumerate(({}, {"include_topology_description": True})):
        group = broker.unique_name()
        assert alter(broker, GROUP, group, *settings) == "NONE"
        broker.wait_for_metadata()
        results[version] = {
            "joined": _streams_heartbeat(broker, group, "m", 0, version, **_join_fields(topic)),
            "described": ask_normalized(
                broker, StreamsGroupDescribeRequest, version, "members", "topology", group_ids=[group], **fields
            ),
        }
    return results


def wrong_beats(broker: Broker) -> Any:
    good = _join_fields(broker.create_topic())
    changes: dict[str, dict[str, Any]] = {
        "no_topology": {"topology": None},
        "no_rebalance_timeout": {"rebalance_timeout_ms": -1},
        "no_process": {"process_id": None},
        "tasks_left_out": {"active_tasks": None},
        "tasks": {"active_tasks": [{"subtopology_id": "0", "partitions": [0]}]},
        "warmup_tasks": {"warmup_tasks": [{"subtopology_id": "0", "partitions": [0]}]},
        "offsets_of_tasks": {"task_offsets": []},
        "unknown_topic": {"topology": _topology(_subtopology("0", source_topics=[broker.unique_name("unknown")]))},
        "empty_instance": {"instance_id": ""},
        "instance": {"instance_id": "i"},
        "empty_rack": {"rack_id": ""},
    }
    return {
        name: _streams_heartbeat(broker, broker.unique_name(), "m", 0, **good | change)
        for name, change in changes.items()
    } | {
        "no_group": _streams_heartbeat(broker, "", "m", 0, **good),
        "no_member": _streams_heartbeat(broker, broker.unique_name(), "", 0, **good),
        "unknown_group": _streams_heartbeat(broker, broker.unique_name(), "m", 1),
        "leaves_unknown_group": _streams_heartbeat(broker, broker.unique_name(), "m", LEAVE_EPOCH),
        "leaves_for_now": _streams_heartbeat(broker, broker.unique_name(), "m", STATIC_LEAVE_EPOCH),
        "epoch_minus_3": _streams_heartbeat(broker, broker.unique_name(), "m", -3),
    }


def wrong_topologies(broker: Broker) -> Any:
    """Topologies that are invalid in themselves, and topologies that do not fit the existing topics."""
    one_partition, two_partitions = broker.create_topic(partitions=1), broker.create_topic(partitions=2)
    copartitioned = {"copartition_groups": [{"source_topics": [0, 1]}]}
    topologies = {
        "pattern": [_subtopology("0", source_topics=[one_partition], source_topic_regex=["x.*"])],
        "changelog_with_a_size": [
            _subtopology("0", source_topics=[one_partition], state_changelog_topics=[_topic("c", 3)])
        ],
        "repartition_topic_that_nobody_writes": [
            _subtopology("0", source_topics=[one_partition], repartition_source_topics=[_topic("r")])
        ],
        "circle": [
            _subtopology("0", repartition_source_topics=[_topic("a")], repartition_sink_topics=["b"]),
            _subtopology("1", repartition_source_topics=[_topic("b")], repartition_sink_topics=["a"]),
        ],
        "joined_topics_of_other_sizes": [
            _subtopology("0", source_topics=[one_partition, two_partitions], **copartitioned)
        ],
        "joined_topics_of_one_size": [
            _subtopology("0", source_topics=[one_partition, broker.create_topic()], **copartitioned)
        ],
        "changelog_that_is_there_in_another_size": [
            _subtopology("0", source_topics=[two_partitions], state_changelog_topics=[_topic(one_partition)])
        ],
    }
    return {
        name: _streams_heartbeat(
            broker,
            broker.unique_name(),
            "m",
            0,
            **_join_fields(one_partition) | {"topology": _topology(*subtopologies)},
        )
        for name, subtopologies in topologies.items()
    }


def an_application(broker: Broker) -> Any:
    """Two threads of one process run a topology with internal topics, while other clients access their group."""
    orders, group = broker.create_topic(partitions=4), _group_without_delays(broker)
    counts, repartition = broker.unique_name("counts"), broker.unique_name("again")
    subtopologies = (
        _subtopology("0", source_topics=[orders], repartition_sink_topics=[repartition]),
        _subtopology("1", repartition_source_topics=[_topic(repartition)], state_changelog_topics=[_topic(counts)]),
    )
    threads = [_StreamThread(broker, group, name, _topology(*subtopologies)) for name in ("a", "b")]

    def is_settled() -> bool:
        for thread in threads:
            thread.heartbeat()
        described = broker.ask(StreamsGroupDescribeRequest, group_ids=[group]).groups[0]
        return bool(described.group_state == "Stable" and all(len(thread.active) == 4 for thread in threads))

    wait_for(is_settled, READY_SECONDS, f"tasks of {group}")
    thread = threads[0]
    results = {
        "tasks": sorted(task for thread in threads for task in thread.active),
        "described": _describe_group(broker, group),
        "described_as_classic": ask_normalized(broker, DescribeGroupsRequest, 6, groups=[group]),
        "described_as_consumers": ask_normalized(broker, ConsumerGroupDescribeRequest, group_ids=[group]),
        "listed": _list_group(broker, group),
        "joined_as_classic": error_name(join(broker, group)),
        "joined_by_a_consumer": error_name(
            consumer_heartbeat(
                broker, group, "c", 0, rebalance_timeout_ms=9, topic_partitions=[], subscribed_topic_names=[orders]
            )
        ),
        "joined_by_a_sharer": error_name(share_heartbeat(broker, group, "c", 0, subscribed_topic_names=[orders])),
        "deleted": ask_normalized(broker, DeleteGroupsRequest, groups_names=[group]),
        "committed": _commit_as(broker, group, orders, "a", thread.epoch),
        "committed_at_an_epoch_to_come": _commit_as(broker, group, orders, "a", thread.epoch + 1),
        "committed_at_an_old_epoch": _commit_as(broker, group, orders, "a", 0),
        "committed_by_nobody": _commit_as(broker, group, orders, "", -1),
        "read_with_another_epoch": normalize(fetch_offsets(broker, group, orders, member_id="a", member_epoch=99)),
        "epoch_to_come": _streams_heartbeat(broker, group, "a", thread.epoch + 1),
        "unknown_member": _streams_heartbeat(broker, group, "c", thread.epoch),
        "unknown_tasks": _streams_heartbeat(
            broker,
            group,
            "a",
            thread.epoch,
            **NO_TASKS | {"active_tasks": [{"subtopology_id": "1", "partitions": [4]}]},
        ),
        "another_topology": _streams_heartbeat(broker, group, "c", 0, **_join_fields(orders)),
        "topology_later": _streams_heartbeat(broker, group, "a", thread.epoch, topology=_topology(*subtopologies)),
        "leaves": _streams_heartbeat(broker, group, "a", LEAVE_EPOCH),
        "leaves_again": _streams_heartbeat(broker, group, "a", LEAVE_EPOCH),
    }
    _streams_heartbeat(broker, group, "b", LEAVE_EPOCH)
    return results | {
        "empty": _describe_group(broker, group),
        "committed_without_members": _commit_as(broker, group, orders, "", -1),
        "joined_by_a_consumer_when_empty": error_name(
            consumer_heartbeat(
                broker, group, "c", 0, rebalance_timeout_ms=9, topic_partitions=[], subscribed_topic_names=[orders]
            )
        ),
        "deleted_when_empty": ask_normalized(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def a_classic_group_before_and_after(broker: Broker) -> Any:
    """A streams group replaces a classic group that holds only offsets, and is replaced in turn once it is empty."""
    topic, group = broker.create_topic(), _group_without_delays(broker)
    commit(broker, group, topic, 7)
    results = {
        "joined": _streams_heartbeat(broker, group, "m", 0, **_join_fields(topic)),
        "listed": _list_group(broker, group),
    }
    _streams_heartbeat(broker, group, "m", LEAVE_EPOCH)
    return results | {
        "joined_as_classic": error_name(join(broker, group)),
        "offsets": normalize(fetch_offsets(broker, group, topic)),
        "listed_at_last": _list_group(broker, group),
    }


class _StreamThread:
    """A member that accepts and revokes tasks as the coordinator directs."""

    def __init__(self, broker: Broker, group: str, name: str, topology: dict[str, Any]) -> None:
        self._broker, self._group, self._name = broker, group, name
        self._topology: dict[str, Any] = {"topology": topology, "process_id": "process", "rebalance_timeout_ms": 30_000}
        self.epoch, self.active = 0, list[tuple[str, int]]()

    def heartbeat(self) -> None:
        tasks = [{"subtopology_id": subtopology, "partitions": [number]} for subtopology, number in self.active]
        fields = NO_TASKS | {"active_tasks": tasks} | (self._topology if self.epoch == 0 else {})
        response = self._broker.ask(
            StreamsGroupHeartbeatRequest,
            0,
            group_id=self._group,
            member_id=self._name,
            member_epoch=self.epoch,
            endpoint_information_epoch=0,
            **fields,
        )
        assert response.error_code == 0, f"{error_name(response)}: {response.error_message}"
        self.epoch = response.member_epoch
        if response.active_tasks is not None:
            self.active = [
                (subtopology.subtopology_id, number)
                for subtopology in response.active_tasks
                for number in subtopology.partitions
            ]


def _group_without_delays(broker: Broker) -> str:
    """Returns the name of a group that has no initial rebalance delay and no assignment interval."""
    group = broker.unique_name("application")
    assert alter(broker, GROUP, group, ("streams.initial.rebalance.delay.ms", SET, "0")) == "NONE"
    assert alter(broker, GROUP, group, ("streams.assignment.interval.ms", SET, "0")) == "NONE"
    broker.wait_for_metadata()
    return group


def _describe_group(broker: Broker, group: str) -> Any:
    """Describes the group without its active tasks and epochs, which depend on the assignor and on timing."""
    omitted = ("active_tasks", "process_id", "assignment_epoch", "group_epoch", "member_epoch")
    return ask_normalized(broker, StreamsGroupDescribeRequest, None, *omitted, group_ids=[group])


def _list_group(broker: Broker, group: str) -> Any:
    groups = broker.ask(ListGroupsRequest).groups
    return [normalize(listing) for listing in groups if listing.group_id == group]


def _commit_as(broker: Broker, group: str, topic: str, member: str, epoch: int) -> str:
    return commit(broker, group, topic, member_id=member, generation_id_or_member_epoch=epoch)


def _streams_heartbeat(broker: Broker, group: str, member: str, epoch: int, version: int = 1, **fields: Any) -> Any:
    fields = {"endpoint_information_epoch": 0} | fields
    response = ask_normalized(
        broker, StreamsGroupHeartbeatRequest, version, group_id=group, member_id=member, member_epoch=epoch, **fields
    )
    if isinstance(response, dict):
        response.pop("active_tasks", None)
    return response


def _join_fields(topic: str) -> dict[str, Any]:
    topology = _topology(_subtopology("0", source_topics=[topic]))
    return NO_TASKS | {"rebalance_timeout_ms": 30_000, "process_id": "process", "topology": topology}


def _topology(*subtopologies: dict[str, Any]) -> dict[str, Any]:
    return {"epoch": 0, "subtopologies": list(subtopologies)}


def _subtopology(name: str, **fields: Any) -> dict[str, Any]:
    return {"subtopology_id": name} | fields


def _topic(name: str, partitions: int = 0) -> dict[str, Any]:
    return {"name": name, "partitions": partitions}
