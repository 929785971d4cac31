"""Requests that kafka-python cannot say, made by its own classes from Kafka's definitions, which are the files here."""

from __future__ import annotations

from kafka.protocol.api_message import ApiMessage


def _define(name: str) -> type[ApiMessage]:
    """The class of a request; that of its answer finds its way into the library's register."""
    classes = [
        type(ApiMessage)(f"{name}{suffix}", (ApiMessage,), {"__module__": __name__}, load_json=__name__)
        for suffix in ("Request", "Response")
    ]
    _RESPONSE_CLASSES.append(classes[1])
    return classes[0]


# The register of the library holds answers by weak references only.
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
