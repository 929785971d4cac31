"""Every request of users who lack rights: the error, where in the answer it stands, and which right ends it."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Mapping
from itertools import groupby
from typing import Any

from kafka.protocol.metadata import ApiVersionsRequest

from ..broker import Broker, code
from ..every_request import Request, Requests
from ..normalize import normalize
from ..secured import BY_PASSWORD, DENY, Operation, Resource, acl, user

SETTINGS = BY_PASSWORD
NAMED = (Resource.TOPIC, Resource.GROUP, Resource.TRANSACTIONAL_ID)
RESOURCES = (*NAMED, Resource.CLUSTER)


def no_rights(broker: Broker) -> Any:
    """Whole answers, since they must give nothing away."""
    with user(broker) as client:
        return {request.name: _send(client, request, normalize) for request in _about_a_topic(broker, broker.name())}


def no_rights_in_every_version(broker: Broker) -> Any:
    offered = {one.api_key: one for one in broker.ask(ApiVersionsRequest, 0).api_keys}

    def by_version(request: Request) -> Any:
        ends = (request.kind, offered[request.kind.API_KEY])
        versions = range(max(end.min_version for end in ends), min(end.max_version for end in ends) + 1)
        same = groupby(versions, lambda version: _send(client, request, _errors, version))
        return {f"from {next(run)}": errors for errors, run in same}

    with user(broker) as client:
        return {
            request.name: by_version(request)
            for request in _about_a_topic(broker, broker.name())
            if request.version is None
        }


def only_describe(broker: Broker) -> Any:
    return _errors_with_permission(broker, Operation.DESCRIBE, *RESOURCES)


def operations_that_suffice(broker: Broker) -> Any:
    """Each is allowed alone, on all that the requests name and on the cluster."""
    operations = [one for one in Operation if not one.name.endswith("TOKENS")]
    return _authorized_by_request({one.name: _errors_with_permission(broker, one, *RESOURCES) for one in operations})


def resources_that_suffice(broker: Broker) -> Any:
    """Everything is allowed on each alone."""
    return _authorized_by_request({one.name: _errors_with_permission(broker, Operation.ALL, one) for one in RESOURCES})


def one_topic_of_two(broker: Broker) -> Any:
    stem = broker.name()
    denied = f"{stem}-denied"
    requests = _about(broker, stem, denied, f"{stem}-allowed").with_topics()
    denial = acl(Operation.ALL, Resource.TOPIC, denied, permission_type=DENY)
    with user(broker, denial, *_acls(stem, Operation.ALL, *NAMED)) as client:
        return {request.name: _send(client, request, _errors) for request in requests}


def a_topic_that_is_not_there(broker: Broker) -> Any:
    """Only who may describe it learns that."""

    def errors_with(*operations: Operation) -> Any:
        stem = broker.name()
        acls = _acls(stem, Operation.ALL, Resource.GROUP, Resource.TRANSACTIONAL_ID)
        with user(broker, *acls, *(acl(one, Resource.TOPIC, stem) for one in operations)) as client:
            return {
                request.name: _send(client, request, _errors)
                for request in Requests(stem, {stem: uuid.uuid4()}).with_topics()
            }

    return {"no_right": errors_with(), "describe": errors_with(Operation.DESCRIBE)}


def _about_a_topic(broker: Broker, stem: str) -> list[Request]:
    return _about(broker, stem, stem).all()


def _about(broker: Broker, stem: str, *names: str) -> Requests:
    """Makes the topics, and the groups with offsets: that a group is missing would hide a refusal of its topic."""
    requests = Requests(stem, {name: broker.topic_id(broker.topic(name=name)) for name in names})
    for request in requests.with_topics():
        if request.name in ("OffsetCommit", "AlterShareGroupOffsets"):
            assert (errors := _errors(request.ask(broker))) == "NONE", errors
    return requests


def _acls(stem: str, operation: Operation, *resources: Resource) -> list[dict[str, Any]]:
    return [acl(operation, one, f"{stem}*") if one in NAMED else acl(operation, one) for one in resources]


def _errors_with_permission(broker: Broker, operation: Operation, *resources: Resource) -> dict[str, str]:
    stem = broker.name()
    with user(broker, *_acls(stem, operation, *resources)) as client:
        return {request.name: _send(client, request, _errors) for request in _about_a_topic(broker, stem)}


def _authorized_by_request(results: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """By request, the users who got past the authorizer."""
    return {
        request: " ".join(
            permission for permission, errors in results.items() if "AUTHORIZATION_FAILED" not in errors[request]
        )
        for request in next(iter(results.values()))
    }


def _send(client: Broker, request: Request, show: Callable[[Any], Any], version: int | None = None) -> Any:
    try:
        return show(request.ask(client, version))
    except ConnectionError:
        return "closed"


def _errors(response: Any) -> str:
    """All errors of an answer, each with a dot for every list that it is in."""
    return " ".join(sorted(_codes(response, ""))) or "NONE"


def _codes(part: Any, depth: str) -> Iterator[str]:
    for name, field in part.fields.items():
        if not field.for_version_q(part.version):
            continue
        if name.endswith("error_code") and getattr(part, name):
            yield depth + code(getattr(part, name))
        elif field.is_struct_array():
            for inner in getattr(part, name) or ():
                yield from _codes(inner, f"{depth}.")
