"""Requests that kafka-python lacks. Its metaclass generates them from Kafka's JSON definitions in this directory."""

from kafka.protocol.api_message import ApiMessage


def _define_api(name: str) -> type[ApiMessage]:
    """Returns the request class of an API. Creating the response class also registers it with kafka-python."""
    classes = [
        type(ApiMessage)(f"{name}{suffix}", (ApiMessage,), {"__module__": __name__}, load_json=__name__)
        for suffix in ("Request", "Response")
    ]
    _RESPONSE_CLASSES.append(classes[1])
    return classes[0]


# Keeps the response classes alive, because kafka-python's registry holds only weak references.
_RESPONSE_CLASSES: list[type[ApiMessage]] = []

AlterShareGroupOffsetsRequest = _define_api("AlterShareGroupOffsets")
ConsumerGroupDescribeRequest = _define_api("ConsumerGroupDescribe")
ConsumerGroupHeartbeatRequest = _define_api("ConsumerGroupHeartbeat")
CreateDelegationTokenRequest = _define_api("CreateDelegationToken")
DeleteShareGroupOffsetsRequest = _define_api("DeleteShareGroupOffsets")
DescribeDelegationTokenRequest = _define_api("DescribeDelegationToken")
DescribeShareGroupOffsetsRequest = _define_api("DescribeShareGroupOffsets")
ExpireDelegationTokenRequest = _define_api("ExpireDelegationToken")
ReadShareGroupStateSummaryRequest = _define_api("ReadShareGroupStateSummary")
RenewDelegationTokenRequest = _define_api("RenewDelegationToken")
ShareAcknowledgeRequest = _define_api("ShareAcknowledge")
ShareFetchRequest = _define_api("ShareFetch")
ShareGroupDescribeRequest = _define_api("ShareGroupDescribe")
ShareGroupHeartbeatRequest = _define_api("ShareGroupHeartbeat")
StreamsGroupDescribeRequest = _define_api("StreamsGroupDescribe")
StreamsGroupHeartbeatRequest = _define_api("StreamsGroupHeartbeat")
UnregisterBrokerRequest = _define_api("UnregisterBroker")
