"""The request versions that the client can use."""

# For each API, the oldest and newest version that has the fields which the callers use. Kafka 2.4 supports all of these
# APIs except those for share groups and DescribeQuorum. Before CreateTopics version 4, Kafka rejects -1 for the
# partition count and the replication factor.
VERSIONS = {
    "AddPartitionsToTxn": (0, 3),
    "AlterPartitionReassignments": (0, 0),
    "AlterShareGroupOffsets": (0, 0),
    "CreateAcls": (1, 3),
    "CreatePartitions": (0, 3),
    "CreateTopics": (2, 7),
    "DeleteGroups": (0, 2),
    "DeleteTopics": (1, 5),
    "DescribeAcls": (1, 3),
    "DescribeConfigs": (1, 4),
    "DescribeGroups": (0, 5),
    "DescribeLogDirs": (1, 4),
    "DescribeQuorum": (0, 1),
    "DescribeShareGroupOffsets": (0, 1),
    "ElectLeaders": (1, 2),
    "EndTxn": (0, 3),
    "Fetch": (4, 12),
    "FindCoordinator": (1, 3),
    "IncrementalAlterConfigs": (0, 1),
    "InitProducerId": (0, 4),
    "ListGroups": (0, 5),
    "ListOffsets": (2, 7),
    "ListPartitionReassignments": (0, 0),
    "Metadata": (4, 12),
    "OffsetCommit": (2, 8),
    "OffsetFetch": (2, 7),
    "Produce": (3, 11),
    "SaslAuthenticate": (0, 2),
    "SaslHandshake": (1, 1),
}
