"""Groups of Kafka Streams' own protocol (KIP-1071): applications, their topics and tasks, and mistakes."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker, code
from ..configs import GROUP, SET, alter
from ..groups import commit, committed, join
from ..members import LEAVES, LEAVES_FOR_NOW, beat, share_beat
from ..messages import ConsumerGroupDescribeRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest
from ..normalize import normalize, reply

NOTHING: dict[str, Any] = {"active_tasks": [], "standby_tasks": [], "warmup_tasks": []}


def joining(broker: Broker) -> Any:
    """The tasks come with a later heartbeat, when Kafka has looked at the topics."""
    topic, group = broker.topic(partitions=2), broker.name()
    return {
        "first": _beat(broker, group, "m", 0, **_joins(topic)),
        "described": reply(broker, StreamsGroupDescribeRequest, group_ids=[broker.name("unknown")]),
        "leaves": _beat(broker, group, "m", LEAVES),
    }


def wrong_beats(broker: Broker) -> Any:
    good = _joins(broker.topic())
    changes: dict[str, dict[str, Any]] = {
        "no_topology": {"topology": None},
        "no_rebalance_timeout": {"rebalance_timeout_ms": -1},
        "no_process": {"process_id": None},
        "tasks_left_out": {"active_tasks": None},
        "tasks": {"active_tasks": [{"subtopology_id": "0", "partitions": [0]}]},
        "warmup_tasks": {"warmup_tasks": [{"subtopology_id": "0", "partitions": [0]}]},
        "offsets_of_tasks": {"task_offsets": []},
        "unknown_topic": {"topology": _topology(_part("0", source_topics=[broker.name("unknown")]))},
        "empty_instance": {"instance_id": ""},
        "instance": {"instance_id": "i"},
        "empty_rack": {"rack_id": ""},
    }
    return {name: _beat(broker, broker.name(), "m", 0, **good | change) for name, change in changes.items()} | {
        "no_group": _beat(broker, "", "m", 0, **good),
        "no_member": _beat(broker, broker.name(), "", 0, **good),
        "unknown_group": _beat(broker, broker.name(), "m", 1),
        "leaves_unknown_group": _beat(broker, broker.name(), "m", LEAVES),
        "leaves_for_now": _beat(broker, broker.name(), "m", LEAVES_FOR_NOW),
        "epoch_minus_3": _beat(broker, broker.name(), "m", -3),
    }


def wrong_topologies(broker: Broker) -> Any:
    """What can never run, and what does not run with the topics there are."""
    one, two = broker.topic(partitions=1), broker.topic(partitions=2)
    copartitioned = {"copartition_groups": [{"source_topics": [0, 1]}]}
    topologies = {
        "pattern": [_part("0", source_topics=[one], source_topic_regex=["x.*"])],
        "changelog_with_a_size": [_part("0", source_topics=[one], state_changelog_topics=[_topic("c", 3)])],
        "repartition_topic_that_nobody_writes": [
            _part("0", source_topics=[one], repartition_source_topics=[_topic("r")])
        ],
        "circle": [
            _part("0", repartition_source_topics=[_topic("a")], repartition_sink_topics=["b"]),
            _part("1", repartition_source_topics=[_topic("b")], repartition_sink_topics=["a"]),
        ],
        "joined_topics_of_other_sizes": [_part("0", source_topics=[one, two], **copartitioned)],
        "joined_topics_of_one_size": [_part("0", source_topics=[one, broker.topic()], **copartitioned)],
        "changelog_that_is_there_in_another_size": [
            _part("0", source_topics=[two], state_changelog_topics=[_topic(one)])
        ],
    }
    return {
        name: _beat(broker, broker.name(), "m", 0, **_joins(one) | {"topology": _topology(*subtopologies)})
        for name, subtopologies in topologies.items()
    }


def an_application(broker: Broker) -> Any:
    """Two threads of one process count orders: its topics are made, and what others may do with its group."""
    orders, group = broker.topic(partitions=4), _group_at_once(broker)
    counts, again = broker.name("counts"), broker.name("again")
    subtopologies = (
        _part("0", source_topics=[orders], repartition_sink_topics=[again]),
        _part("1", repartition_source_topics=[_topic(again)], state_changelog_topics=[_topic(counts)]),
    )
    threads = [_Thread(broker, group, name, _topology(*subtopologies)) for name in ("a", "b")]

    def is_settled() -> bool:
        for thread in threads:
            thread.beat()
        described = broker.ask(StreamsGroupDescribeRequest, group_ids=[group]).groups[0]
        return bool(described.group_state == "Stable" and all(len(thread.active) == 4 for thread in threads))

    wait_for(is_settled, READY_SECONDS, f"tasks of {group}")
    thread = threads[0]
    results = {
        "tasks": sorted(task for thread in threads for task in thread.active),
        "described": _described(broker, group),
        "described_as_classic": reply(broker, DescribeGroupsRequest, 6, groups=[group]),
        "described_as_consumers": reply(broker, ConsumerGroupDescribeRequest, group_ids=[group]),
        "listed": _listed(broker, group),
        "joined_as_classic": code(join(broker, group)),
        "joined_by_a_consumer": code(
            beat(broker, group, "c", 0, rebalance_timeout_ms=9, topic_partitions=[], subscribed_topic_names=[orders])
        ),
        "joined_by_a_sharer": code(share_beat(broker, group, "c", 0, subscribed_topic_names=[orders])),
        "deleted": reply(broker, DeleteGroupsRequest, groups_names=[group]),
        "committed": _commits(broker, group, orders, "a", thread.epoch),
        "committed_at_an_epoch_to_come": _commits(broker, group, orders, "a", thread.epoch + 1),
        "committed_at_an_old_epoch": _commits(broker, group, orders, "a", 0),
        "committed_by_nobody": _commits(broker, group, orders, "", -1),
        "read_with_another_epoch": normalize(committed(broker, group, orders, member_id="a", member_epoch=99)),
        "epoch_to_come": _beat(broker, group, "a", thread.epoch + 1),
        "unknown_member": _beat(broker, group, "c", thread.epoch),
        "unknown_tasks": _beat(
            broker, group, "a", thread.epoch, **NOTHING | {"active_tasks": [{"subtopology_id": "1", "partitions": [4]}]}
        ),
        "another_topology": _beat(broker, group, "c", 0, **_joins(orders)),
        "topology_later": _beat(broker, group, "a", thread.epoch, topology=_topology(*subtopologies)),
        "leaves": _beat(broker, group, "a", LEAVES),
        "leaves_again": _beat(broker, group, "a", LEAVES),
    }
    _beat(broker, group, "b", LEAVES)
    return results | {
        "empty": _described(broker, group),
        "committed_without_members": _commits(broker, group, orders, "", -1),
        "joined_by_a_consumer_when_empty": code(
            beat(broker, group, "c", 0, rebalance_timeout_ms=9, topic_partitions=[], subscribed_topic_names=[orders])
        ),
        "deleted_when_empty": reply(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def a_classic_group_before_and_after(broker: Broker) -> Any:
    """Offsets without members make a classic group, which makes room, and so does an empty streams group."""
    topic, group = broker.topic(), _group_at_once(broker)
    commit(broker, group, topic, 7)
    results = {"joined": _beat(broker, group, "m", 0, **_joins(topic)), "listed": _listed(broker, group)}
    _beat(broker, group, "m", LEAVES)
    return results | {
        "joined_as_classic": code(join(broker, group)),
        "offsets": normalize(committed(broker, group, topic)),
        "listed_at_last": _listed(broker, group),
    }


class _Thread:
    """A member that takes and gives up tasks as it is told."""

    def __init__(self, broker: Broker, group: str, name: str, topology: dict[str, Any]) -> None:
        self._broker, self._group, self._name = broker, group, name
        self._topology: dict[str, Any] = {"topology": topology, "process_id": "process", "rebalance_timeout_ms": 30_000}
        self.epoch, self.active = 0, list[tuple[str, int]]()

    def beat(self) -> None:
        tasks = [{"subtopology_id": subtopology, "partitions": [number]} for subtopology, number in self.active]
        fields = NOTHING | {"active_tasks": tasks} | (self._topology if self.epoch == 0 else {})
        response = self._broker.ask(
            StreamsGroupHeartbeatRequest,
            0,
            group_id=self._group,
            member_id=self._name,
            member_epoch=self.epoch,
            endpoint_information_epoch=0,
            **fields,
        )
        assert response.error_code == 0, f"{code(response)}: {response.error_message}"
        self.epoch = response.member_epoch
        if response.active_tasks is not None:
            self.active = [
                (subtopology.subtopology_id, number)
                for subtopology in response.active_tasks
                for number in subtopology.partitions
            ]


def _group_at_once(broker: Broker) -> str:
    """The name of a group that waits for nobody."""
    group = broker.name("application")
    assert alter(broker, GROUP, group, ("streams.initial.rebalance.delay.ms", SET, "0")) == "NONE"
    assert alter(broker, GROUP, group, ("streams.assignment.interval.ms", SET, "0")) == "NONE"
    broker.settle()
    return group


def _described(broker: Broker, group: str) -> Any:
    """Which thread has which task is the assignor's affair."""
    left_out = ("active_tasks", "process_id")
    return reply(broker, StreamsGroupDescribeRequest, None, *left_out, group_ids=[group])


def _listed(broker: Broker, group: str) -> Any:
    groups = broker.ask(ListGroupsRequest).groups
    return [normalize(one) for one in groups if one.group_id == group]


def _commits(broker: Broker, group: str, topic: str, member: str, epoch: int) -> str:
    return commit(broker, group, topic, member_id=member, generation_id_or_member_epoch=epoch)


def _beat(broker: Broker, group: str, member: str, epoch: int, **fields: Any) -> Any:
    fields = {"endpoint_information_epoch": 0} | fields
    response = reply(
        broker, StreamsGroupHeartbeatRequest, 0, group_id=group, member_id=member, member_epoch=epoch, **fields
    )
    if isinstance(response, dict):
        response.pop("active_tasks", None)
    return response


def _joins(topic: str) -> dict[str, Any]:
    topology = _topology(_part("0", source_topics=[topic]))
    return NOTHING | {"rebalance_timeout_ms": 30_000, "process_id": "process", "topology": topology}


def _topology(*subtopologies: dict[str, Any]) -> dict[str, Any]:
    return {"epoch": 0, "subtopologies": list(subtopologies)}


def _part(name: str, **fields: Any) -> dict[str, Any]:
    return {"subtopology_id": name} | fields


def _topic(name: str, partitions: int = 0) -> dict[str, Any]:
    return {"name": name, "partitions": partitions}
