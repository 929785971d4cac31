"""Requests that kafka-python lacks. Its metaclass generates them from Kafka's JSON definitions in this directory."""

from __future__ import annotations

from kafka.protocol.api_message import ApiMessage


def _define(name: str) -> type[ApiMessage]:
    """Returns the request class of an API. Creating the response class also registers it with kafka-python."""
    classes = [
        type(ApiMessage)(f"{name}{suffix}", (ApiMessage,), {"__module__": __name__}, load_json=__name__)
        for suffix in ("Request", "Response")
    ]
    _RESPONSE_CLASSES.append(classes[1])
    return classes[0]


# Keeps the response classes alive, because kafka-python's registry holds only weak references.
_RESPONSE_CLASSES: list[type[ApiMessage]] = []

AlterShareGroupOffsetsRequest = _define("AlterShareGroupOffsets")
ConsumerGroupDescribeRequest = _define("ConsumerGroupDescribe")
ConsumerGroupHeartbeatRequest = _define("ConsumerGroupHeartbeat")
CreateDelegationTokenRequest = _define("CreateDelegationToken")
DeleteShareGroupOffsetsRequest = _define("DeleteShareGroupOffsets")
DescribeDelegationTokenRequest = _define("DescribeDelegationToken")
DescribeShareGroupOffsetsRequest = _define("DescribeShareGroupOffsets")
ExpireDelegationTokenRequest = _define("ExpireDelegationToken")
ReadShareGroupStateSummaryRequest = _define("ReadShareGroupStateSummary")
RenewDelegationTokenRequest = _define("RenewDelegationToken")
ShareAcknowledgeRequest = _define("ShareAcknowledge")
ShareFetchRequest = _define("ShareFetch")
ShareGroupDescribeRequest = _define("ShareGroupDescribe")
ShareGroupHeartbeatRequest = _define("ShareGroupHeartbeat")
StreamsGroupDescribeRequest = _define("StreamsGroupDescribe")
StreamsGroupHeartbeatRequest = _define("StreamsGroupHeartbeat")
UnregisterBrokerRequest = _define("UnregisterBroker")
