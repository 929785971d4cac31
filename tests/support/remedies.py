"""Performs the steps that a remedy gives in prose. The table is keyed by their wording, so a change fails the tests."""

import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.support.advice import Site
from tests.support.listeners import HOST
from tests.support.ports import free_ports

STEPS: dict[str, Callable[..., Any]] = {}


def follow(site: Site, remedy: str, phrase: str, **details: Any) -> Any:
    """Performs the step `phrase`, which must be a whole clause of `remedy`.

    `details` has what the operator knows in addition to the text, such as the node that "it" refers to.
    """
    clause = rf"(?m)(^|[;:,.] | and | or | Then |  ){re.escape(phrase)}($|[;,.]| and | or | \w+=)"
    assert re.search(clause, remedy), f"{phrase!r} is not a step of the remedy {remedy!r}"
    for pattern, perform in STEPS.items():
        if match := re.fullmatch(pattern, phrase, re.IGNORECASE):
            named = {name: int(value) if value.isdigit() else value for name, value in match.groupdict().items()}
            return perform(site, **named, **details)
    raise AssertionError(f"no step is defined for {phrase!r}; add one to {__file__}")


def step(*patterns: str) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    def register(perform: Callable[..., Any]) -> Callable[..., Any]:
        STEPS.update(dict.fromkeys(patterns, perform))
        return perform

    return register


@step(
    "fix the cause",
    "correct the files",
    "add space",
    r"the free inodes \(`df -i`\)",
    "free (some )?space",
    r"free 1\.5 times the size of a segment in addition to the disk reserve of \d+ bytes",
    "check the volume and the kernel log",
    "check its address and the network",
    "synchronize the clock of its machine",
    "stop that process",
    "close some",
    r"raise the (process )?limit \(ulimit -[uf]\)",
    # No later release exists, so the test has changed the version number, and now changes it back.
    "(start|use) the release that wrote (the data|it)",
)
def fix_environment(_: Site, fix: Callable[[], object]) -> None:
    """These steps act outside of chronik, so the test that has caused the problem supplies the action."""
    fix()


# Nodes.


@step("start it", "start the node", r"start it with node id (?P<node>\d+)", "retry")
def start(site: Site, node: int) -> None:
    site[node].start()


@step(r"restart node (?P<node>\d+)", "restart the node")
def restart(site: Site, node: int) -> None:
    if site[node].is_running():
        site[node].terminate()
    site[node].start()


@step("start the nodes that are down", "bring back any missing node or disk")
def start_all(site: Site) -> None:
    stopped = [server for server in site.nodes.values() if not server.is_running()]
    for server in stopped:
        server.spawn()
    for server in stopped:
        server.wait_for_log(server.ready_text)


@step("start a majority of the nodes on their own disks")
def start_majority(site: Site) -> None:
    while 2 * len(site.running()) <= len(site.nodes):
        site[min(set(site.nodes) - set(site.running()))].start()


@step("stop all nodes")
def stop_all(site: Site) -> None:
    site.stop()


@step(
    "start it on an empty (one|data directory) with --join",
    "move its data directory aside and start it on an empty one with --join",
    "start it with an empty data directory as a joining node",
)
def join_with_empty_disk(site: Site, node: int) -> None:
    if site[node].data.exists():
        site.take_disk(node)
    peers = ",".join(f"{HOST}:{site[peer].ports['raft']}" for peer in site.running())
    site[node].command.append(f"--join={peers}")
    site[node].start()


@step("start (other|new) nodes (with|on) empty data directories (and|with) --join")
def join_others(site: Site) -> None:
    for node in sorted(set(site.nodes) - set(site.running())):
        join_with_empty_disk(site, node)


@step("add a node")
def add_node(site: Site) -> None:
    node = max(site.nodes) + 1
    site.add_node(node)
    join_with_empty_disk(site, node)


@step("reattach its previous disk")
def reattach(site: Site, node: int, disk: Path) -> None:
    site.take_disk(node)
    disk.rename(site[node].data)
    site[node].start()


@step("run the command again")
def repeat(site: Site, line: str, node: int) -> str:
    return site.run(line, on=node)


@step("see the node's log")
def find_log_line(site: Site, node: int, text: str) -> str:
    site[node].wait_for_log(text)
    return site[node].log_lines(text)[-1]


# Settings.


@step(r"set chronik\.raft\.secret to the same value on all nodes")
def align_secret(site: Site, node: int) -> None:
    del site[node].environment["CHRONIK_RAFT_SECRET"]  # The configuration file has the secret of the cluster.
    restart(site, node)


@step("choose another port with (?P<flag>--kafka-port)")
def choose_port(site: Site, node: int, flag: str) -> None:
    (port,) = free_ports(1)
    site[node].command.append(f"{flag}={port}")
    site[node].ports = {**site[node].ports, "kafka": port}


@step(r"start with node id (?P<owner>\d+)")
def start_as(site: Site, node: int, owner: int) -> None:
    site[node].command = [word for word in site[node].command if not str(word).startswith("--node-id")]
    site[node].command.append(f"--node-id={owner}")
    site[node].start()


@step("start the node with that cluster's configuration")
def start_configured(site: Site, node: int, command: list[str | Path]) -> None:
    site[node].command = command
    site[node].start()


@step(r"start the node with --set (?P<setting>\S+)")
def start_with_setting(site: Site, node: int, setting: str) -> None:
    site[node].command.append(f"--set={setting}")
    site[node].start()


@step("replace the ACL as a super user")
def replace_acl(site: Site, acl: dict[str, object], principal: str) -> None:
    """The test's client is not authenticated, and is therefore a super user by default."""
    assert site.request("CreateAcls", 1, creations=[acl | {"principal": principal}])["results"][0]["error_code"] == 0
    any_acl = {"resource_type_filter": 1, "pattern_type_filter": 1, "operation": 1, "permission_type": 1}
    unnamed = dict.fromkeys(("resource_name_filter", "host_filter"))
    response = site.request("DeleteAcls", 1, filters=[any_acl | unnamed | {"principal_filter": acl["principal"]}])
    assert len(response["filter_results"][0]["matching_acls"]) == 1


@step("give all nodes the same value, and restart the changed ones one at a time")
def align_setting(site: Site, setting: str, value: str) -> None:
    flag = f"--set={setting}={value}"
    for node, server in site.nodes.items():
        if flag not in server.command:
            server.command = [*(word for word in server.command if setting not in str(word)), flag]
            restart(site, node)


@step(r"lower (?P<setting>producer\.id\.expiration\.ms)")
def change_setting(site: Site, setting: str, value: str) -> None:
    site.run("cluster configs set", f"{setting}={value}")


@step(r"set (?P<setting>[a-z.]+)=(?P<value>[a-z]+) on it")
def change_topic_setting(site: Site, topic: str, setting: str, value: str) -> None:
    site.run("cluster configs set --topic", topic, f"{setting}={value}")


# The arguments of `restore`. Each step returns the report of a command that has succeeded.


@step(
    "use another backup",
    "use the data of another node",
    "pass the data directory of a node",
    "use a file that `chronik-server backup` wrote",
)
def restore_from(site: Site, source: Path) -> str:
    return site.run("restore", source)


@step("add the directory of another node")
def add_source(site: Site, sources: list[Path], other: Path) -> str:
    return site.run("restore", *sources, other)


@step(r"pass (?P<flag>--[a-z-]+) to (continue without them|restore it anyway)")
def add_flag(site: Site, sources: list[Path], flag: str) -> str:
    return site.run("restore", *sources, flag)


@step("leave it out", "pass each disk only once")
def omit_source(site: Site, sources: list[Path], named: Path) -> str:
    return site.run("restore", *(source for source in sources if source != named))


@step("copy it again")
def copy_backup(site: Site, original: Path, copy: Path) -> str:
    return site.run("restore", shutil.copy(original, copy))


@step("repeat that command with the same arguments")
def restore_standard_input(site: Site, backup: Path) -> str:
    with backup.open("rb") as stdin:
        done = site.try_run("restore -", stdin=stdin)
    assert done.returncode == 0, done.stderr
    return done.stdout


@step("set --data-dir to an empty directory")
def restore_elsewhere(site: Site, sources: list[Path]) -> str:
    site[1].data = site.folder / "empty"
    site[1].data.mkdir()
    site[1].command.append(f"--data-dir={site[1].data}")
    return site.run("restore", *sources)


def start_restored(site: Site, report: str) -> None:
    """Follows the steps at the end of the report of `restore`."""
    follow(site, report, "Start it with node id 1")
    follow(site, report, "start other nodes with empty data directories and --join")
