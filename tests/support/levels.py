"""The cluster levels at which this release runs, and the level that a node reports."""

from chronik.testing import Connection, wait_for

OLDEST_LEVEL, LATEST_LEVEL = 8, 9
RISE_DELAY = "chronik.level.rise.delay.ms"
HOLD_FLAG, NO_DELAY_FLAG = f"--set={RISE_DELAY}=-1", f"--set={RISE_DELAY}=0"
TIMEOUT_SECONDS = 90


def cluster_level(address: str) -> int:
    """Returns the level in the metadata of the node at `address`."""
    with Connection(address, timeout=TIMEOUT_SECONDS) as connection:
        response = connection.ask("ApiVersions", 3, client_software_name="test", client_software_version="1")
    levels = {feature["name"]: feature["max_version_level"] for feature in response["finalized_features"]}
    return int(levels["chronik.level"])


def wait_for_latest_level(*addresses: str) -> None:
    wait_for(lambda: set(map(cluster_level, addresses)) == {LATEST_LEVEL}, TIMEOUT_SECONDS, f"level {LATEST_LEVEL}")
