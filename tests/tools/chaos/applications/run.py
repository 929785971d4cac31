"""One run: starts the cluster and the clients of a plan, injects its rounds of faults, and checks the result."""

import time
import traceback
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from pathlib import Path
from pprint import pformat

from chronik import ChronikError
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection, wait_for
from tests.support.servers import NODES

from .checks import Finding, History, Log, Violation, check
from .injection import Injector
from .journal import Journal
from .plan import GROUPS, HARMLESS, Kind, Plan, Role, Round, Step
from .targets import InProcess, OnServers, Target
from .workload import EVENTS, ORDERS, SCRATCH, UNREAD, Driver, Partition, Workload, name_of, partitions_of

# Within this time after the last fault, every client must make progress. By default, librdkafka waits up to 10 s
# before it reconnects, and a rebalance then takes a heartbeat interval of up to 5 s.
PROGRESS_SECONDS = 15
# The time for the clients to start, and for pending results to arrive at the end.
START_SECONDS, SETTLE_SECONDS = 90, 45
POLL_SECONDS, NUDGE_SECONDS = 0.05, 3
# Apache Kafka advertises one address to all brokers, so no link between them can fail.
KAFKA_KINDS = frozenset(
    {Kind.KILL, Kind.FREEZE, Kind.MAJORITY_LOSS, Kind.RECREATION, Kind.LATE_REQUESTS, Kind.FLAKY_CLIENT_LINKS}
)
SETTINGS = {
    # Three partitions give each node a coordinator. The default of 50 would only add elections to every failover.
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    # A producer must not create a deleted topic again, with other partitions.
    "auto.create.topics.enable": "false",
    # An advance of the clock must not delete committed offsets.
    "offsets.retention.minutes": str(365 * 24 * 60),
}
SHORT_PRODUCER_EXPIRY = {
    "producer.id.expiration.ms": "200",
    "producer.id.expiration.check.interval.ms": "100",
    "log.cleaner.backoff.ms": "100",
}

PLAN_FILE, EVENTS_FILE, LOGS_FILE, FINDINGS_FILE = "plan.txt", "events.jsonl", "logs.txt", "findings.txt"


def run_plan(plan: Plan, folder: Path, *, on_kafka: bool = False) -> list[Finding]:
    """Performs a run, and leaves its evidence in `folder`. On Apache Kafka, it skips the faults that are impossible."""
    folder.mkdir(parents=True)
    (folder / PLAN_FILE).write_text(pformat(plan, width=120))
    settings = SETTINGS | {"group.share.delivery.count.limit": str(plan.delivery_count_limit)}
    settings |= SHORT_PRODUCER_EXPIRY if plan.forgets_producers else {}
    if plan.on_servers or on_kafka:
        target: Target = OnServers(folder, settings, plan.seed, is_kafka=on_kafka)
    else:
        has_proxy = not plan.kinds.isdisjoint({Kind.LATE_REQUESTS, Kind.FLAKY_CLIENT_LINKS})
        target = InProcess(folder, settings, has_proxy=has_proxy)
    run = Run(plan, target, folder, KAFKA_KINDS if on_kafka else frozenset(Kind))
    try:
        run.perform()
    except Exception:
        run.findings.append(Finding(Violation.BROKEN_RUN, traceback.format_exc()))
    finally:
        run.journal.save(folder / EVENTS_FILE)
        (folder / FINDINGS_FILE).write_text("".join(f"{finding}\n" for finding in run.findings))
        target.close(keeps_evidence=bool(run.findings))
    return run.findings


class Run:
    def __init__(self, plan: Plan, target: Target, folder: Path, kinds: frozenset[Kind]) -> None:
        self._plan, self._target, self._folder, self._kinds = plan, target, folder, kinds
        self.journal = Journal()
        self.findings: list[Finding] = []
        self._workload = Workload(plan, target, self.journal, folder)
        self._injector = Injector(self._workload)

    def perform(self) -> None:
        workload = self._workload
        with closing(workload):
            workload.start()
            # A client that stays stuck would be reported in every later round too.
            is_live = self._check_progress(START_SECONDS, self.journal.now())
            for round in self._plan.rounds:
                is_live = is_live and self._run_round(round)
            workload.stop()
            _poll(
                lambda: not self._injector.flooded and all(role.is_settled() for role in workload.roles), SETTLE_SECONDS
            )
            self.journal.note("settled", markers=[workload.markers[partition] for partition in partitions_of(EVENTS)])
            crashes = [
                f"the program of {name} has exited" for name, each in workload.programs.items() if each.has_exited()
            ]
        logs = self._read_logs()
        (self._folder / LOGS_FILE).write_text(pformat(logs, width=120))
        self.findings += [Finding(Violation.BROKEN_RUN, crash) for crash in crashes + self._target.crashes()]
        self.findings += check(self.journal.events, logs, self._plan)

    def _run_round(self, round: Round) -> bool:
        round_started = self.journal.now()
        if round.while_idle:
            self._workload.is_active.clear()
            _poll(lambda: all(role.is_settled() for role in self._workload.roles), PROGRESS_SECONDS)
            for step in round.while_idle:
                self._run_step(step)
        started, epochs = self.journal.now(), self._leader_epochs()
        with ThreadPoolExecutor(len(round.steps)) as pool:
            steps = [pool.submit(self._run_step, step) for step in round.steps]
            self._workload.is_active.set()
        for step in steps:
            step.result()
        lasting = round.lasting if round.lasting and round.lasting.kind in self._kinds else None
        with self._injector.inject(lasting) if lasting else nullcontext():
            is_live = self._check_progress(PROGRESS_SECONDS, round_started)
        if not lasting and all(step.kind in HARMLESS for step in round.steps):
            _poll(lambda: not self._injector.flooded, SETTLE_SECONDS)
            if epochs is not None and epochs == self._leader_epochs():
                self.journal.note("calm", started=started)
        return is_live

    def _run_step(self, step: Step) -> None:
        # These pauses are the schedule of the faults.
        time.sleep(step.start_seconds)
        if step.kind in self._kinds:
            with self._injector.inject(step):
                time.sleep(step.seconds)

    def _check_progress(self, seconds: float, round_started: float) -> bool:
        deadline, roles = time.monotonic() + seconds, self._workload.roles
        self._workload.write_markers()
        self.journal.note("probe")
        for role in roles:
            role.probe()
        obstacles = dict.fromkeys(roles, "")

        def have_all_progressed() -> bool:
            for role in list(obstacles):
                obstacles[role] = role.obstacle() or ""
                if not obstacles[role]:
                    del obstacles[role]
            return not obstacles

        while (
            not _poll(have_all_progressed, min(NUDGE_SECONDS, deadline - time.monotonic()))
            and time.monotonic() < deadline
        ):
            # A share consumer may have lost its marker, which stays locked for 30 s. A later record shows progress too.
            for partition in partitions_of(EVENTS):
                self._workload.try_write(partition)
        if obstacles:
            self._report_obstacles(obstacles, round_started)
        return not obstacles

    def _report_obstacles(self, obstacles: Mapping[Driver, str], round_started: float) -> None:
        now = self.journal.now()
        faults = History(list(self.journal.events)).faults_between(round_started, now)
        # The open transaction of a stuck producer stops every group, which is no fault of its own.
        has_open_transaction = any(role.client.role == Role.TRANSACTIONAL for role in obstacles)
        for role, obstacle in obstacles.items():
            client, details = role.client, f"at {now:.2f} s, it {obstacle}"
            if not (has_open_transaction and obstacle.startswith(UNREAD) and client.role in GROUPS):
                self.findings.append(
                    Finding(Violation.STUCK, details, client.library, client.role, client.address, faults)
                )

    def _leader_epochs(self) -> list[int] | None:
        with suppress(ChronikError), Connection(self._target.direct_addresses[NODES[0]]) as connection:
            return [partition.leader_epoch for topic in connection.metadata().topics for partition in topic.partitions]
        return None

    def _read_logs(self) -> dict[Partition, Log]:
        cluster = ExternalCluster(",".join(self._target.direct_addresses.values()))
        self._workload.abort_open_transactions()
        logs: dict[Partition, Log] = {}

        def read() -> bool:
            with suppress(ChronikError):
                for topic, index in partitions_of(ORDERS, EVENTS, SCRATCH):
                    records = cluster.records(topic, partition=index)
                    logs[topic, index] = {record.offset: name_of(record.value or b"") for record in records}
                return True
            return False

        wait_for(read, SETTLE_SECONDS, "the logs")
        return logs


def _poll(condition: Callable[[], bool], seconds: float) -> bool:
    """Waits for a condition, and returns whether it holds. The caller or the checks report its absence."""
    deadline = time.monotonic() + seconds
    while not (holds := condition()) and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
    return holds
