"""`as_async()` works on any event loop, and a blocking wait that times out says if it has blocked one."""

import asyncio

import anyio
import pytest

from chronik._plugin.external import ExternalCluster

WAITS = {
    "wait_for_records": lambda cluster: cluster.wait_for_records("bills", timeout=0),
    "wait_for_group": lambda cluster: cluster.wait_for_group("billing", timeout=0),
    "wait_for_members": lambda cluster: cluster.wait_for_members("billing", timeout=0),
    "wait_for": lambda cluster: cluster.wait_for(lambda: False, timeout=0),
}


@pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)
def test_only_a_wait_that_blocks_a_loop_says_so(chronik_cluster, chronik_async_cluster, wait):
    async def main() -> None:
        with pytest.raises(TimeoutError, match=r"blocked the running event loop.*as_async\(\)"):
            wait(chronik_cluster)
        with pytest.raises(TimeoutError) as awaited:
            await wait(chronik_async_cluster)
        assert "event loop" not in str(awaited.value)

    asyncio.run(main())
    with pytest.raises(TimeoutError) as without_loop:
        wait(chronik_cluster)
    assert "event loop" not in str(without_loop.value)


def test_the_wait_of_an_interception_says_so_after_its_own_facts(chronik_cluster):
    async def main() -> None:
        chronik_cluster.intercept(api="Produce").wait(timeout=0)

    with pytest.raises(TimeoutError, match=r"; 0 matched\nthis call blocked the running event loop"):
        asyncio.run(main())


@pytest.mark.parametrize("is_external", [False, True])
def test_one_async_view_serves_several_loops_and_lets_their_tasks_run(chronik_cluster, is_external):
    cluster = (ExternalCluster(chronik_cluster.bootstrap_servers) if is_external else chronik_cluster).as_async()

    async def main(topic: str) -> None:
        await cluster.create_topic(topic)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(cluster.produce, topic, "paid")
            await cluster.wait_for_records(topic, timeout=60)

    for topic in ("orders", "bills"):
        anyio.run(main, topic)
    assert chronik_cluster.topics() == ["bills", "orders"]
