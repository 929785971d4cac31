"""Reduces a held request, in any version of its API, to the facts that faults depend on."""

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from .. import _chronik
from .._kafka.protocol.messages import FieldDict
from ..errors import ChronikError
from .roles import COMMITS, POINT_APIS, TRANSACTION_APIS, Trait
from .trace import Partition

# The APIs at which a fault can act before the request is served.
HELD_BEFORE: Final = (*POINT_APIS, "Heartbeat")
HELD_AFTER: Final = (*HELD_BEFORE, "LeaveGroup", "ApiVersions", "ShareGroupHeartbeat")

# Fields of the header of a batch.
SEQUENCE: Final = slice(43, 57)
_RECORD_COUNT: Final = slice(57, 61)
# The first response to a JoinGroup request without a member ID. It is part of every join.
_MEMBER_ID_REQUIRED: Final = 79


@dataclass
class Message:
    """A request, and its response if it has been served.

    Attributes:
        id: Identifies the request within its cluster. Later requests have higher IDs.
        connection: Identifies the connection within its cluster.
        api: The API.
        client: The client ID.
        is_served: Whether the broker has produced the response.
        library: The client's library and version, or ``""``.
        application: The index of the application that sent the request, if it can be killed.
        traits: The traits that the request itself shows.
        subject: The group or the transactional ID.
        members: The member IDs.
        partitions: The partitions, each with the offsets of its fetched records, or the indexes of its produced ones.
        batches: The produced batches, as they are encoded.
        offsets: The offsets to commit, or to fetch from.
        errors: The errors, by partition. The key None stands for the whole request.
        assignment: The partitions that the response assigns to the member.
        joins: Whether a member joins its group.
        leaves: Whether the members leave their group.
        aborts: Whether a transaction aborts.
        version: The version of the API.
        assignor: The assignor that a JoinGroup response has chosen.
        assigns: Whether a SyncGroup request has the assignments of its group.
    """

    id: int
    connection: tuple[int, int]
    api: str
    client: str
    is_served: bool
    library: str = ""
    application: int | None = None
    traits: Trait = Trait.RESPONSE
    subject: str = ""
    members: Sequence[str] = ()
    partitions: dict[Partition, Sequence[int]] = field(default_factory=dict)
    batches: dict[Partition, bytes] = field(default_factory=dict)
    offsets: dict[Partition, int] = field(default_factory=dict)
    errors: dict[Partition | None, str] = field(default_factory=dict)
    assignment: frozenset[Partition] | None = None
    joins: bool = False
    leaves: bool = False
    aborts: bool = False
    version: int = 0
    assignor: str = ""
    assigns: bool = False


@dataclass
class Release:
    """Lets a held request continue.

    Attributes:
        request: The ID of the request.
        error: The name of an error for the response, or ``""``.
        is_served_anyway: Whether the request takes effect, even if the error usually rejects it.
        error_partition: The only partition that gets the error.
        drops_response: Whether the connection closes instead.
        fetch_ends: For each partition, the offset from which records are left out.
        unassigned: For the SyncGroup request of a group's leader, the partitions that no member receives.
    """

    request: int
    error: str = ""
    is_served_anyway: bool = False
    error_partition: Partition | None = None
    drops_response: bool = False
    fetch_ends: dict[Partition, int] = field(default_factory=dict)
    unassigned: frozenset[Partition] = frozenset()


def read_message(held: _chronik.HeldRequest) -> Message:
    """Decodes a held request."""
    message = Message(held.id, held.connection, held.api, held.client_id, held.is_served, version=held.version)
    request, response = held.request(), held.response() or {}
    names = ("transactional_id", "v3_and_below_transactional_id") if held.api in TRANSACTION_APIS else ("group_id",)
    message.subject = next(filter(None, map(request.get, names)), "")
    if member := response.get("member_id") or request.get("member_id"):
        message.members = [member]
    message.traits |= Trait.READ_COMMITTED if request.get("isolation_level") else Trait.NONE
    _note_error(message, None, response)
    match held.api:
        case "Produce" | "Fetch" | "ListOffsets" | "OffsetCommit" | "TxnOffsetCommit":
            _read_partitions(message, request, response, held)
        case "OffsetFetch":
            _read_offset_fetch(message, request, response)
        case "FindCoordinator":
            message.subject = next(iter(request.get("coordinator_keys", ())), request.get("key", ""))
            for result in response.get("coordinators", ())[:1]:
                _note_error(message, None, result)
        case "AddPartitionsToTxn":
            for topic in response.get("results_by_topic_v3_and_below", ()):
                for result in topic["results_by_partition"]:
                    _note_error(message, None, {"error_code": result["partition_error_code"]})
        case "JoinGroup":
            message.joins, message.assignor = True, response.get("protocol_name") or ""
        case "SyncGroup":
            _read_sync(message, request, response)
        case "LeaveGroup":
            message.leaves = True
            message.members = [member["member_id"] for member in request.get("members", ())] or message.members
        case "ConsumerGroupHeartbeat":
            _read_heartbeat(message, request, response, held)
        case "EndTxn":
            message.aborts = not request["committed"]
        case "ApiVersions":
            message.library = " ".join(
                request.get(f"client_software_{part}", "") for part in ("name", "version")
            ).strip()
    return message


def _note_error(message: Message, partition: Partition | None, result: FieldDict) -> None:
    if result.get("error_code", 0) not in (0, _MEMBER_ID_REQUIRED):
        message.errors[partition] = _chronik.error_name(result["error_code"])


def _by_partition(body: FieldDict, held: _chronik.HeldRequest) -> dict[Partition, FieldDict]:
    """Returns the entry of each partition in a request or a response. The APIs name the same fields differently."""

    def field_of(entry: FieldDict, *names: str) -> Any:
        return next((entry[name] for name in names if name in entry), ())

    return {
        (_topic_name(topic, held), field_of(entry, "partition_index", "partition", "index")): entry
        for topic in field_of(body, "topics", "topic_data", "responses")
        for entry in field_of(topic, "partitions", "partition_data", "partition_responses")
    }


def _topic_name(topic: FieldDict, held: _chronik.HeldRequest) -> str:
    return topic.get("name") or topic.get("topic") or held.topic_name(topic.get("topic_id", "")) or ""


def _read_partitions(message: Message, request: FieldDict, response: FieldDict, held: _chronik.HeldRequest) -> None:
    requested = _by_partition(request, held)
    if message.api == "Produce":
        message.traits = {0: Trait.NONE, -1: Trait.RESPONSE | Trait.ACKS_ALL}.get(request["acks"], Trait.RESPONSE)
    elif all(entry.get("current_leader_epoch", -1) >= 0 for entry in requested.values()):
        message.traits |= Trait.LEADER_EPOCH
    for partition, entry in requested.items():
        if message.api == "Produce":
            message.batches[partition] = batch = entry["records"] or b""
            message.partitions[partition] = range(int.from_bytes(batch[_RECORD_COUNT], "big"))
        elif message.api == "ListOffsets":
            message.partitions[partition] = range(1)
        else:
            message.offsets[partition] = entry["fetch_offset" if message.api == "Fetch" else "committed_offset"]
    for partition, result in _by_partition(response, held).items():
        _note_error(message, None if message.api in COMMITS else partition, result)
        # A batch that cannot be decoded has no points, and the client receives it as it is.
        with contextlib.suppress(ChronikError):
            if message.api == "Fetch" and (records := _chronik.decode_records(result["records"] or b"", *partition)):
                message.partitions[partition] = [record.offset for record in records if not record.is_control]


def _read_offset_fetch(message: Message, request: FieldDict, response: FieldDict) -> None:
    message.traits |= Trait.STABLE_OFFSETS if request.get("require_stable") else Trait.NONE
    for group in request.get("groups", ())[:1]:
        message.subject = group["group_id"]
    for result in response.get("groups", [response])[:1]:
        _note_error(message, None, result)
        for entry in (entry for topic in result.get("topics", ()) for entry in topic["partitions"]):
            _note_error(message, None, entry)


def _read_sync(message: Message, request: FieldDict, response: FieldDict) -> None:
    message.assigns = bool(request["assignments"])
    if response and not message.errors:
        # Other protocol types, such as Kafka Connect's, have assignments of their own format.
        with contextlib.suppress(ChronikError):
            assigned = _chronik.decode_membership(b"", response["assignment"]).assignment
            message.assignment = frozenset((topic, number) for topic, numbers in assigned for number in numbers)


def _read_heartbeat(message: Message, request: FieldDict, response: FieldDict, held: _chronik.HeldRequest) -> None:
    """Reads a heartbeat of KIP-848, which also joins, leaves and receives the assignment."""
    message.joins, message.leaves = request["member_epoch"] == 0, request["member_epoch"] < 0
    if assignment := response.get("assignment"):
        topics = assignment["topic_partitions"]
        message.assignment = frozenset(
            (_topic_name(topic, held), number) for topic in topics for number in topic["partitions"]
        )
