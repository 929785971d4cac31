"""A cluster with known data, on which a test causes a problem and follows the printed remedy.

`remedies.py` performs the steps that a remedy gives in prose. The tests are in `tests/server/advice`.
"""

import json
import re
import shlex
import subprocess
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO, Any

import chronik
from chronik.testing import Connection, wait_for
from tests.support.listeners import HOST
from tests.support.polling import poll_slowly
from tests.support.ports import free_ports
from tests.support.servers import PEER_SECRET, SERVER, UNRESTRICTED_ACLS, Server, Servers, server_cluster, to_toml

TIMEOUT = 60
RECORDS = [b"record-%02d" % number + b"." * 1000 for number in range(12)]
# Every cluster has this topic on all of its nodes, with an offset of `GROUP` and an ACL.
TOPIC, GROUP, COMMITTED_OFFSET = "ledger", "billing", 5
# A segment holds three of the records.
TOPIC_CONFIG = {"internal.segment.bytes": "4096", "retention.ms": "987654321"}
ACL = {"resource_type": 2, "resource_name": TOPIC, "principal": "User:alice", "host": "*"}
ACL |= {"resource_pattern_type": 3, "operation": 3, "permission_type": 3}
SETTINGS = UNRESTRICTED_ACLS | PEER_SECRET | {"offsets.topic.num.partitions": "1"}
METADATA_DIRECTORY = f"{1:032x}-0"
TOPIC_RESOURCE = 2
# `describe` has this remedy while an election is in progress.
ELECTION_REMEDY = "if this persists, check the network between the nodes"


class Site:
    """The nodes of a cluster, the data that they must have, and the output that the operator has seen."""

    def __init__(self, folder: Path, size: int, settings: Mapping[str, object], **options: object) -> None:
        """Prepares one node or three. `options` are keys of the configuration file."""
        self.folder = folder
        # Without a controller, each request of a command waits this long at the read gate.
        options = {"shards": 1, "fetch_follower_max_wait_ms": 500, **options}
        self._config = {**options, "config": SETTINGS | {k: str(v) for k, v in settings.items()}}
        self.nodes = server_cluster(folder, lambda _: self._config) if size == 3 else Servers()
        if size == 1:
            self.add_node(1)
        self.records: dict[str, list[bytes]] = {}
        self.may_lack_acl = False
        self.transcript = ""
        self.is_verified = False
        self._set_aside_count = 0

    def __getitem__(self, node: int) -> Server:
        return self.nodes[node]

    def add_node(self, node: int) -> Server:
        """Prepares a node that has no peers in its settings. Only a node that is not the first has a Raft listener."""
        kafka, raft = free_ports(2)
        file, data = self.folder / f"node{node}.toml", self.folder / f"data{node}"
        config = {"node_id": node, "data_dir": data, "kafka_port": kafka, **self._config}
        self.folder.mkdir(parents=True, exist_ok=True)
        file.write_text(to_toml(config | ({"bind": {"raft": f"{HOST}:{raft}"}} if self.nodes else {})), "utf-8")
        command = [SERVER, "--config", file]
        self.nodes[node] = Server(command, {"kafka": kafka, "raft": raft}, data, file.with_suffix(".log"))
        return self[node]

    def running(self) -> list[int]:
        return [node for node, server in self.nodes.items() if server.is_running()]

    def wait_until_unlisted(self, node: int) -> None:
        """Waits until every running node has noticed that `node` is down."""

        def is_unlisted_by(peer: int) -> bool:
            return node not in [broker["node_id"] for broker in self.request("Metadata", 7, peer, topics=[])["brokers"]]

        _retry(lambda: all(map(is_unlisted_by, self.running())), f"node {node} to be unlisted")

    # The data.

    def seed(self, **topics: list[int]) -> Site:
        """Starts the nodes, and writes the data. `topics` has the replicas of further topics."""
        self.nodes.start()
        for topic, replicas in ({TOPIC: list(self.nodes)} | topics).items():
            self.create_topic(topic, replicas)
            self.produce(topic, *RECORDS)
        assert self.request("CreateAcls", 1, creations=[ACL])["results"][0]["error_code"] == 0
        self.commit(GROUP)
        # A follower that lags when its node is stopped would make the outcome of a test vary.
        self.check_data()
        return self

    def commit(self, group: str) -> None:
        offsets = [{"name": TOPIC, "partitions": [{"partition_index": 0, "committed_offset": COMMITTED_OFFSET}]}]

        def is_committed() -> bool:
            response = self.request("OffsetCommit", 7, self._coordinator(group), group_id=group, topics=offsets)
            return response["topics"][0]["partitions"][0]["error_code"] == 0

        _retry(is_committed, f"an offset commit of {group}")

    def request(self, api: str, version: int, node: int | None = None, /, **fields: object) -> Any:
        with Connection(self[node or self.running()[0]].address, timeout=TIMEOUT) as connection:
            return connection.ask(api, version, **fields)

    def create_topic(self, name: str, replicas: list[int], config: Mapping[str, str] = TOPIC_CONFIG) -> None:
        topic = {"name": name, "num_partitions": -1, "replication_factor": -1}
        topic["assignments"] = [{"partition_index": 0, "broker_ids": replicas}]
        topic["configs"] = [{"name": key, "value": value} for key, value in config.items()]
        assert self.request("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0

    def configure(self, name: str, config: Mapping[str, str], resource_type: int = TOPIC_RESOURCE) -> None:
        configs = [{"name": key, "config_operation": 0, "value": value} for key, value in config.items()]
        resource = {"resource_type": resource_type, "resource_name": name, "configs": configs}
        assert self.request("IncrementalAlterConfigs", 1, resources=[resource])["responses"][0]["error_code"] == 0

    def try_produce(self, topic: str, value: bytes) -> int | None:
        """Returns the error code of a write with acks=all, or None if the partition has no running leader."""
        leader = self.nodes.leader(topic)
        if leader not in self.running():
            return None
        with Connection(self[leader].address, timeout=TIMEOUT) as connection:
            return connection.produce(topic, [value]).error_code

    def produce(self, topic: str, *values: bytes) -> None:
        """Writes one batch for each value, and expects the topic to keep it."""
        for value in values:
            _retry(lambda value=value: self.try_produce(topic, value) == 0, f"a write to {topic}")
            self.records.setdefault(topic, []).append(value)

    def read(self, topic: str, node: int) -> list[bytes] | None:
        """Returns the values of a node's replica, or None if the node returns an error."""
        with Connection(self[node].address, timeout=TIMEOUT) as connection:
            start = connection.list_offsets(topic, -2)
            values, offset = [], start.offset
            while not start.error_code and not (fetched := connection.fetch(topic, offset)).error_code:
                records = [record for record in fetched.records if record.offset >= offset]
                if not records:
                    # A write that was retried can appear twice.
                    return list(dict.fromkeys(values))
                values, offset = values + [record.value for record in records], records[-1].offset + 1
        return None

    def expect_loss(self, plan: str, topic: str, phrase: str, kept: list[bytes]) -> None:
        """Expects a topic to keep only `kept`. A line of the plan about that topic must name the loss with `phrase`."""
        assert re.search(rf"\b{topic}[/-]0\b.*{re.escape(phrase)}", plan), f"no loss of {topic} is named in:\n{plan}"
        self.records[topic] = list(kept)

    def verify(self) -> None:
        """Checks that `describe` finds no problem, that all replicas have the data, and that writes succeed."""
        self.wait_for_problems()
        poll_slowly(lambda: self.try_run("cluster describe --check").returncode == 0, TIMEOUT, "--check to pass")
        self.check_data()
        for topic, records in self.records.items():
            self.produce(topic, b"after the remedy %d" % len(records))
        self.is_verified = True

    def check_data(self) -> None:
        """Waits until every replica has the expected records, and checks the offset, the setting and the ACL."""
        expected = {"offset": COMMITTED_OFFSET, "has_acl": True}
        for topic, records in self.records.items():
            expected |= {topic: {tuple(records)}, f"retention of {topic}": TOPIC_CONFIG["retention.ms"]}
        found: dict[str, object] = {}

        def is_intact() -> bool:
            found.update(self._stored_data())
            return found == expected

        with suppress(TimeoutError):
            _retry(is_intact, "the data")
        assert found == expected

    def _stored_data(self) -> dict[str, object]:
        partitions = [{"name": TOPIC, "partition_indexes": [0]}]
        offsets = self.request("OffsetFetch", 5, self._coordinator(GROUP), group_id=GROUP, topics=partitions)
        any_acl = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
        acls = self.request("DescribeAcls", 1, principal_filter=ACL["principal"], **any_acl)["resources"]
        found: dict[str, object] = {"has_acl": self.may_lack_acl or [acl["resource_name"] for acl in acls] == [TOPIC]}
        found["offset"] = None if offsets["error_code"] else offsets["topics"][0]["partitions"][0]["committed_offset"]
        for topic in self.records:
            (listed,) = self.request("Metadata", 7, topics=[{"name": topic}], allow_auto_topic_creation=False)["topics"]
            replicas = [node for partition in listed["partitions"] for node in partition["replica_nodes"]]
            copies = [self.read(topic, node) if node in self.running() else None for node in replicas]
            found[topic] = {None if copy is None else tuple(copy) for copy in copies}
            resource = {"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configuration_keys": ["retention.ms"]}
            (result,) = self.request("DescribeConfigs", 1, resources=[resource])["results"]
            found[f"retention of {topic}"] = next((config["value"] for config in result["configs"]), None)
        return found

    def _coordinator(self, group: str) -> int | None:
        node = self.request("FindCoordinator", 2, key=group)["node_id"]
        return node if node in self.running() else None

    # The data directories.

    def stop(self, *nodes: int) -> None:
        """Shuts down the given nodes, or all of them."""
        for node in nodes or self.running():
            assert self[node].terminate() == 0

    def take_disk(self, node: int) -> Path:
        """Kills a node, and moves its data directory aside. Returns the new path."""
        self[node].kill()
        self._set_aside_count += 1
        return self[node].data.rename(self.folder / f"disk{self._set_aside_count}-of-node{node}")

    def take_disks(self) -> list[Path]:
        self.nodes.kill()
        return [self.take_disk(node) for node, server in self.nodes.items() if server.data.exists()]

    # The commands.

    def try_run(
        self, line: str, *extra: object, on: int | None = None, stdin: IO[bytes] | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command with the settings of node `on`. The default is the first running node, or else node 1."""
        server = self[on or next(iter(self.running()), 1)]
        command = [*server.command, *shlex.split(line), *map(str, extra)]
        done = subprocess.run(
            command,
            stdin=stdin,
            env=server.environment,
            capture_output=True,
            text=True,
            timeout=2 * TIMEOUT,
            check=False,
        )
        if "--json" not in line:
            self.transcript += f"$ {shlex.join(map(str, command))}\n{done.stdout}{done.stderr}"
        return done

    def run(self, line: str, *extra: object, on: int | None = None, code: int = 0) -> str:
        """Like `try_run`, but asserts the exit code, and returns the output and the errors."""
        done = self.try_run(line, *extra, on=on)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def run_quoted(self, remedy: str, *extra: object, on: int | None = None, code: int = 0, **placeholders: str) -> str:
        """Runs the one command that a remedy quotes, as it is printed, with values for its placeholders."""
        return self.run(quoted_command(remedy, **placeholders), *extra, on=on, code=code)

    def repair_with_loss(self, remedy: str, on: int | None = None) -> str:
        """Runs the quoted `repair`, which must stop at a loss, and then the command that its error quotes.

        Returns the output of the first run, because the operator consents to that plan.
        """
        plan = self.run_quoted(remedy, on=on, code=1)
        self.run_quoted(plan.splitlines()[-1], on=on)
        return plan

    def repair_without_controller(self, remedy: str) -> str:
        """Like `repair_with_loss`, but follows up to two errors, and returns the plans of all runs.

        The first plan can lack partitions, and `--accept-loss` covers only those that were known at its start.
        """
        plans = self.run_quoted(remedy, code=1)
        done = self.try_run(quoted_command(plans.splitlines()[-1]))
        plans += done.stdout + done.stderr
        return plans + (self.run_quoted(plans.splitlines()[-1]) if done.returncode else "")

    def failed_start(self, node: int, code: int = 1) -> str:
        """Starts a node, which must exit with `code`, and returns its last line."""
        self[node].spawn()
        return self.wait_for_failure(node, code)

    def wait_for_failure(self, node: int, code: int = 1) -> str:
        assert self[node].process.wait(TIMEOUT) == code, self[node].log()
        error = self[node].log().splitlines()[-1]
        self.transcript += f"node {node}: {error}\n"
        return error

    def wait_for_problems(self, *kinds: str, among_others: bool = False) -> dict[str, Any]:
        """Waits until `describe` reports exactly these kinds of problems, and returns the first one of each kind."""
        found: dict[str, Any] = {}

        def is_reported() -> bool:
            done = self.try_run("cluster describe --json")
            found.clear()
            if not done.stdout.startswith("{"):
                found["error"] = done.stderr
                return False
            problems = json.loads(done.stdout)["problems"]
            found.update({problem["kind"]: problem for problem in reversed(problems)})
            if any(problem["remedy"] == ELECTION_REMEDY for problem in problems):
                return False
            return set(found) >= set(kinds) if among_others else set(found) == set(kinds)

        try:
            poll_slowly(is_reported, TIMEOUT)
        except TimeoutError:
            raise AssertionError(f"expected the problems {kinds}, but `describe` reports {found}") from None
        self.transcript += json.dumps(found) + "\n"
        return found

    def remedy(self, kind: str, *other_kinds: str) -> str:
        """Waits until `describe` reports exactly these kinds of problems, and returns the remedy for the first."""
        return self.wait_for_problems(kind, *other_kinds)[kind]["remedy"]


def quoted_command(remedy: str, **placeholders: str) -> str:
    """Returns the arguments of the one command that a remedy quotes. Words in capitals are placeholders."""
    lines = set(re.findall(r"`chronik-server ([^`]+)`", remedy))
    assert len(lines) == 1, f"expected one command in {remedy!r}"
    return re.sub(r"\b[A-Z]+\b", lambda name: placeholders[name[0]], lines.pop())


def _retry(is_done: Callable[[], bool], what: str) -> None:
    """Waits for a condition whose requests can fail while a node is starting."""

    def attempt() -> bool:
        with suppress(chronik.ChronikError):
            return is_done()
        return False

    wait_for(attempt, TIMEOUT, what)


def corrupt_bytes(data: Path, value: bytes, pattern: str = "*/*.log") -> None:
    """Changes `value` in all matching files of a data directory."""
    files = [file for file in data.glob(pattern) if value in file.read_bytes()]
    assert files, f"no file {pattern} of {data} contains {value[:20]!r}"
    for file in files:
        file.write_bytes(file.read_bytes().replace(value, value.upper()))


def overwrite(file: Path) -> None:
    """Replaces every byte of a file, including those of any second copy of its content."""
    file.write_bytes(b"\xa5" * file.stat().st_size)
