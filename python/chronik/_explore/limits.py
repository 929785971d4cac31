"""The durations and bounds of an exploration. docs/reference/explore.md lists those that users can reach."""

from typing import Final

RUNS_DEFAULT: Final = 100
RUNS_MAX: Final = 10_000
JOBS_DEFAULT: Final = 16
JOBS_MAX: Final = 64
# Concurrent runs start so slowly that the CPUs could do this many times their work.
CPU_HEADROOM_FACTOR: Final = 1.25
# How many schedules every exploration with a time budget tries, before it continues with those of the longest wait.
REPEATED_SCHEDULES: Final = 5
BUDGET_SECONDS_MAX: Final = 1_000_000
FAULTS_PER_TOKEN_MAX: Final = 16

# How long `lag` and `slow` last.
DELAY_SECONDS: Final = 2.0
# Just uses up librdkafka's two retries, so that a retry of the application succeeds.
BURST_REQUESTS: Final = 3
# Longer than the retries of most applications, and than a timeout of 5 s.
OUTAGE_SECONDS: Final = 7.0
# Outlasts the common `flush(10)`, and ends before the 15 s that the manual requires of a test's own waits.
LONG_OUTAGE_SECONDS: Final = 12.0
# How long `terminate` holds a write. An application that does not flush has exited by then.
TERMINATION_SECONDS: Final = 1.0
# How long a rebalance keeps the partitions that it has taken away.
AWAY_SECONDS: Final = 0.5
# How long a kill waits for a commit. The first is longer than the default `auto.commit.interval.ms`.
BUSY_SECONDS: Final = 6.0
BUSY_FETCH_SECONDS: Final = 0.1
# The default `auto.commit.interval.ms` of all clients, and how long before such a commit `kill_autocommit` delivers.
AUTO_COMMIT_SECONDS: Final = 5.0
AUTO_COMMIT_LEAD_SECONDS: Final = 0.05
# A client counts as waiting for this long after a request that a fault has denied. The default maximum backoff is 1 s.
BACKOFF_SECONDS: Final = 1.5
# The same after a change that a client notices only at its next heartbeat or metadata refresh.
DISCOVERY_SECONDS: Final = 4.0
# How long records are withheld from a client that does not rejoin or recover.
REJOIN_SECONDS_MAX: Final = 10.0
# How long a denied request waits. Without a wait, some clients would repeat it in a busy loop.
DENIAL_SECONDS: Final = 0.1
# How long a producer gets to repeat a write after the faults have ended.
LATE_WRITE_SECONDS: Final = 3.0
# How long the clients must be idle before a run ends early.
IDLE_SECONDS: Final = 1.0
# Lets a response reach its client before the next change.
DELIVERY_SECONDS: Final = 0.02
# Just above the default `fetch.max.wait.ms` of all clients.
EARLIER_FETCH_SECONDS: Final = 0.6

# The duration of the first run is unknown. Later runs hang after the base time plus a multiple of that duration.
FIRST_RUN_SECONDS_MAX: Final = 300.0
HANG_SECONDS_BASE: Final = 30.0
HANG_DURATION_FACTOR: Final = 5
# The end of a time budget is kept for tearing down the runs in flight, which usually takes about this long.
ENDING_SECONDS: Final = 1.0
# How long a run that is ended early gets to tear down its fixtures.
TEARDOWN_SECONDS_MAX: Final = 30.0

# A schedule is repeated until it has failed or passed this often. A hang takes long, so two are enough.
FAILURES_MAX: Final = 3
HANGS_MAX: Final = 2
PASSES_MAX: Final = 4
# How many runs without faults must pass afterwards. A failure that is intermittent may also be so without its fault.
CONTROL_RUNS: Final = 3
INTERMITTENT_CONTROL_RUNS: Final = 10
# How many schedules with the same failure are tried before that failure counts as not repeatable.
CONFIRMED_SCHEDULES_MAX: Final = 2

TRACE_STEPS_MAX: Final = 100_000
TRACKED_CONNECTIONS_MAX: Final = 10_000
RESOURCES_MAX: Final = 10_000
COMPARED_TOPICS_MAX: Final = 100
COMPARED_RECORDS_MAX: Final = 20_000
