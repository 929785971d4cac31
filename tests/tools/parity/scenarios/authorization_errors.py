"""Every request from users without permissions: the error, where in the response it is, and the ACLs that avoid it."""

import uuid
from collections.abc import Callable, Iterator, Mapping
from itertools import groupby
from typing import Any

from kafka.protocol.metadata import ApiVersionsRequest

from ..broker import Broker, error_name
from ..every_request import Request, RequestCatalog
from ..normalize import normalize
from ..secured import DENY, PASSWORD_AUTH_SETTINGS, Operation, Resource, acl, create_user

SETTINGS = PASSWORD_AUTH_SETTINGS
NAMED_RESOURCES = (Resource.TOPIC, Resource.GROUP, Resource.TRANSACTIONAL_ID)
RESOURCES = (*NAMED_RESOURCES, Resource.CLUSTER)


def no_permissions(broker: Broker) -> Any:
    """Compares complete responses, because they must not leak any information."""
    with create_user(broker) as client:
        return {
            request.name: _send(client, request, normalize)
            for request in _requests_for_one_topic(broker, broker.unique_name())
        }


def no_permissions_in_every_version(broker: Broker) -> Any:
    advertised = {api.api_key: api for api in broker.ask(ApiVersionsRequest, 0).api_keys}

    def by_version(request: Request) -> Any:
        supported = (request.kind, advertised[request.kind.API_KEY])
        versions = range(max(side.min_version for side in supported), min(side.max_version for side in supported) + 1)
        runs = groupby(versions, lambda version: _send(client, request, _error_summary, version))
        return {f"from {next(run)}": errors for errors, run in runs}

    with create_user(broker) as client:
        return {
            request.name: by_version(request)
            for request in _requests_for_one_topic(broker, broker.unique_name())
            if request.version is None
        }


def describe_permission_only(broker: Broker) -> Any:
    return _errors_with_permission(broker, Operation.DESCRIBE, *RESOURCES)


def sufficient_operations(broker: Broker) -> Any:
    """The operations that authorize each request. Each is granted alone, on the cluster and all named resources."""
    operations = [operation for operation in Operation if not operation.name.endswith("TOKENS")]
    return _authorized_by_request(
        {operation.name: _errors_with_permission(broker, operation, *RESOURCES) for operation in operations}
    )


def sufficient_resource_types(broker: Broker) -> Any:
    """The resource types that authorize each request. ALL is granted on one type at a time."""
    return _authorized_by_request(
        {resource.name: _errors_with_permission(broker, Operation.ALL, resource) for resource in RESOURCES}
    )


def partially_authorized_requests(broker: Broker) -> Any:
    prefix = broker.unique_name()
    denied = f"{prefix}-denied"
    requests = _prepare_requests(broker, prefix, denied, f"{prefix}-allowed").with_topics()
    denial = acl(Operation.ALL, Resource.TOPIC, denied, permission_type=DENY)
    with create_user(broker, denial, *_acls(prefix, Operation.ALL, *NAMED_RESOURCES)) as client:
        return {request.name: _send(client, request, _error_summary) for request in requests}


def unknown_topic(broker: Broker) -> Any:
    """Only a user who may describe a topic can find out that it does not exist."""

    def errors_with(*operations: Operation) -> Any:
        prefix = broker.unique_name()
        acls = _acls(prefix, Operation.ALL, Resource.GROUP, Resource.TRANSACTIONAL_ID)
        with create_user(
            broker, *acls, *(acl(operation, Resource.TOPIC, prefix) for operation in operations)
        ) as client:
            return {
                request.name: _send(client, request, _error_summary)
                for request in RequestCatalog(prefix, {prefix: uuid.uuid4()}).with_topics()
            }

    return {"no_right": errors_with(), "describe": errors_with(Operation.DESCRIBE)}


def _requests_for_one_topic(broker: Broker, prefix: str) -> list[Request]:
    return _prepare_requests(broker, prefix, prefix).all()


def _prepare_requests(broker: Broker, prefix: str, *names: str) -> RequestCatalog:
    """Creates the topics and groups with offsets, because the error for a missing group would hide a topic's error."""
    requests = RequestCatalog(prefix, {name: broker.topic_id(broker.create_topic(name=name)) for name in names})
    for request in requests.with_topics():
        if request.name in ("OffsetCommit", "AlterShareGroupOffsets"):
            assert (errors := _error_summary(request.ask(broker))) == "NONE", errors
    return requests


def _acls(prefix: str, operation: Operation, *resources: Resource) -> list[dict[str, Any]]:
    return [
        acl(operation, resource, f"{prefix}*") if resource in NAMED_RESOURCES else acl(operation, resource)
        for resource in resources
    ]


def _errors_with_permission(broker: Broker, operation: Operation, *resources: Resource) -> dict[str, str]:
    prefix = broker.unique_name()
    with create_user(broker, *_acls(prefix, operation, *resources)) as client:
        return {
            request.name: _send(client, request, _error_summary) for request in _requests_for_one_topic(broker, prefix)
        }


def _authorized_by_request(results: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """Returns, for each request, the names of the permissions with which it passed authorization."""
    return {
        request: " ".join(
            permission for permission, errors in results.items() if "AUTHORIZATION_FAILED" not in errors[request]
        )
        for request in next(iter(results.values()))
    }


def _send(client: Broker, request: Request, summarize: Callable[[Any], Any], version: int | None = None) -> Any:
    try:
        return summarize(request.ask(client, version))
    except ConnectionError:
        return "closed"


def _error_summary(response: Any) -> str:
    """Returns all errors of a response, each prefixed with one dot per array that it is nested in."""
    return " ".join(sorted(_error_names(response, ""))) or "NONE"


def _error_names(part: Any, depth: str) -> Iterator[str]:
    for name, field in part.fields.items():
        if not field.for_version_q(part.version):
            continue
        if name.endswith("error_code") and getattr(part, name):
            yield depth + error_name(getattr(part, name))
        elif field.is_struct_array():
            for inner in getattr(part, name) or ():
                yield from _error_names(inner, f"{depth}.")
