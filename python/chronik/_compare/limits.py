"""The bounds of a comparison."""

# The maximum number of topics in one DescribeConfigs or Metadata request, and of groups in one DescribeGroups request.
NAMES_PER_REQUEST = 250
# The maximum number of OffsetFetch requests in flight.
OFFSET_FETCHES_IN_FLIGHT = 100
# How many offsets before the end of a partition the search for its last record begins.
TAIL_OFFSETS = 16
# How far before its end a partition is read at most, to find the last record or to count the lag of a group.
TAIL_OFFSETS_MAX = 10_000
