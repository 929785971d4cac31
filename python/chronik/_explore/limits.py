"""The durations and bounds of an exploration. docs/testing/explore.md lists those that users can reach."""

from typing import Final

RUNS_DEFAULT: Final = 60
RUNS_MAX: Final = 10_000
JOBS_MAX: Final = 64
FAULTS_PER_TOKEN_MAX: Final = 16

# How long `lag` and `slow` last.
DELAY_SECONDS: Final = 2.0
# How long records are withheld from a group that does not rejoin.
REJOIN_SECONDS_MAX: Final = 10.0
# How long a fetch waits if all its records are withheld. Without a wait, the client would fetch in a busy loop.
EMPTY_FETCH_SECONDS: Final = 0.1
# Just above the default `fetch.max.wait.ms` of all clients.
EARLIER_FETCH_SECONDS: Final = 0.6

# The duration of the first run is unknown. Later runs hang after the base time plus a multiple of that duration.
FIRST_RUN_SECONDS_MAX: Final = 300.0
HANG_SECONDS_BASE: Final = 30.0
HANG_DURATION_FACTOR: Final = 5

# How often a failure must repeat, and how many runs without faults must pass afterwards.
CONFIRMATIONS: Final = 2
CONTROL_RUNS: Final = 3
# How many schedules with the same failure are tried before that failure counts as not repeatable.
CONFIRMED_SCHEDULES_MAX: Final = 2

TRACE_STEPS_MAX: Final = 100_000
TRACKED_CONNECTIONS_MAX: Final = 10_000
COMPARED_TOPICS_MAX: Final = 100
COMPARED_RECORDS_MAX: Final = 20_000
