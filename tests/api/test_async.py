"""`AsyncCluster` offers the methods of `Cluster` as coroutines, and they do not block the event loop."""

import asyncio
import inspect
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

import chronik
from chronik.testing import wait_for
from tests.support.platforms import IS_WINDOWS
from tests.support.ports import free_ports, is_free
from tests.support.resources import os_thread_count
from tests.support.tiers import slow

HOUR = 3600


def public_names(kind: type) -> set[str]:
    return {name for name in dir(kind) if not name.startswith("_")}


def test_async_classes_have_the_same_public_names_as_the_blocking_classes():
    assert public_names(chronik.AsyncCluster) == public_names(chronik.Cluster)
    assert public_names(chronik.AsyncNode) == public_names(chronik.Node)
    assert public_names(chronik.AsyncInterception) == public_names(chronik.Interception)
    for async_class, blocking_class in (
        (chronik.AsyncCluster, chronik.Cluster),
        (chronik.AsyncNode, chronik.Node),
        (chronik.AsyncInterception, chronik.Interception),
    ):
        for name in public_names(blocking_class):
            if isinstance(inspect.getattr_static(blocking_class, name), property):
                assert isinstance(inspect.getattr_static(async_class, name), property)
            elif isinstance(inspect.getattr_static(blocking_class, name), classmethod):
                # A class method is an alternative constructor. Its result is used in `async with`, so it is not a
                # coroutine.
                assert isinstance(inspect.getattr_static(async_class, name), classmethod)
            elif name not in ("scope", "as_async"):
                assert inspect.iscoroutinefunction(inspect.getattr_static(async_class, name))


@pytest.mark.parametrize(
    ("async_class", "blocking_class"), [(chronik.AsyncCluster, chronik.Cluster), (chronik.AsyncNode, chronik.Node)]
)
def test_async_methods_have_the_parameters_of_the_blocking_methods(async_class, blocking_class):
    def parameters(owner: type, name: str) -> list[tuple[object, ...]]:
        return [(it.name, it.kind, it.default) for it in inspect.signature(getattr(owner, name)).parameters.values()]

    for name in public_names(blocking_class):
        if callable(getattr(blocking_class, name)):
            assert parameters(async_class, name) == parameters(blocking_class, name), name


def test_an_async_with_block_stops_a_cluster_that_was_started_before_it():
    async def main() -> None:
        async with await chronik.AsyncCluster(1).start() as cluster:
            assert await cluster.topics() == []
        assert not cluster.is_running

    asyncio.run(main())


def test_read_your_writes_with_aiokafka_at_a_follower():
    async def main() -> None:
        async with chronik.AsyncCluster(3) as cluster:
            await cluster.create_topic("orders", partitions=1, replication_factor=3)
            follower = (await cluster.followers("orders"))[0]
            producer = AIOKafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
            await producer.start()
            consumer = AIOKafkaConsumer(
                "orders", bootstrap_servers=follower.pinned_bootstrap_servers, auto_offset_reset="earliest"
            )
            await consumer.start()
            try:
                for number in range(20):
                    value = b"%d" % number
                    await producer.send_and_wait("orders", value)
                    assert (await asyncio.wait_for(consumer.getone(), 10)).value == value
            finally:
                await consumer.stop()
                await producer.stop()
            assert (await follower.stats())["fetches_served_as_follower"] > 0
            assert (await cluster.stats())["read_gate_rounds"] > 0

    asyncio.run(main())


def test_faults_and_conditions_are_awaited():
    async def main() -> None:
        async with chronik.AsyncCluster(3) as cluster:
            await cluster.create_topic("t")
            leader = await cluster.leader("t")
            await leader.kill()
            assert not leader.is_running

            async def has_new_leader() -> bool:
                return await cluster.leader("t") != leader

            await cluster.wait_for(has_new_leader)
            await leader.restart()
            await cluster.wait_for(lambda: leader.is_running)
            await cluster.isolate(leader)
            await cluster.cut(leader, await cluster.leader("t"))
            await cluster.recover()
            with pytest.raises(TimeoutError):
                await cluster.wait_for(lambda: False, timeout=0.01)
            assert "AsyncCluster" in repr(cluster)

    asyncio.run(main())


def test_the_loop_runs_while_a_cluster_starts_and_stops():
    async def main() -> None:
        ticks: list[float] = []

        async def tick() -> None:
            while True:
                ticks.append(time.monotonic())
                await asyncio.sleep(0)

        ticking = asyncio.create_task(tick())
        cluster = await chronik.AsyncCluster(3).start()
        await cluster.stop()
        await cluster.stop()
        ticking.cancel()
        assert len(ticks) > 10

    asyncio.run(main())


def test_async_cluster_validates_its_options():
    with pytest.raises(chronik.InvalidValueError, match="durability"):
        chronik.AsyncCluster(3, durability="never")


def test_async_cluster_records_a_history():
    async def main() -> None:
        async with chronik.AsyncCluster(3) as cluster:
            async with await cluster.history() as history:
                await history.wait_for_reads(1, [1, 2, 3])
                await (await cluster.leader("history")).crash()
                await history.wait_for_writes(20)
            assert await history.check()
            assert all(node.is_running for node in cluster.nodes)

    asyncio.run(main())


def test_waiting_calls_do_not_delay_other_calls():
    """The test starts more waiting calls than the event loop's default thread pool has threads."""
    count = 4 if IS_WINDOWS else 20  # Threads start slowly under Wine.

    async def main() -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(max_workers=2))
        async with chronik.AsyncCluster(3) as cluster:
            await cluster.create_topic("t")
            for node in (2, 3):
                await (await cluster.node(node)).freeze()
            waiting = [asyncio.create_task(cluster.create_topic(f"never-{number}")) for number in range(count)]
            waiting += [asyncio.create_task(cluster.wait_for_group("nobody", "t", timeout=HOUR)) for _ in range(count)]
            interception = await cluster.intercept(api="Produce")
            waiting += [asyncio.create_task(interception.wait(timeout=HOUR)) for _ in range(count)]
            # The application's own work in the default thread pool is not delayed either. A call that had to queue for
            # a thread could only return after one of the waiting calls had ended.
            for call in (cluster.stats, lambda: asyncio.to_thread(time.sleep, 0)):
                await asyncio.sleep(0.05)
                await call()
                assert not any(task.done() for task in waiting)
            await (await cluster.node(3)).thaw()
            # The thaw restored the majority before the requests to create topics timed out.
            await waiting[0]
            for task in waiting:
                task.cancel()
            await asyncio.wait(waiting)

    asyncio.run(main())


@slow("starts 31 clusters on disk")
def test_cancellation_at_any_moment_leaks_no_ports_files_or_threads(tmp_path: Path):
    """Cancels the task while the cluster starts, runs or stops. When the task ends, ports and files must be free."""
    ports = free_ports(2)
    threads = os_thread_count()

    async def use_cluster(topic: str) -> None:
        async with chronik.AsyncCluster(2, ports=ports, data_dir=tmp_path) as cluster:
            await cluster.create_topic(topic)
            await cluster.delete_topic(topic)

    async def main() -> None:
        for step in range(30):
            task = asyncio.create_task(use_cluster(f"t-{step}"))
            await asyncio.wait([task], timeout=0.01 * step)
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled() or task.exception() is None, task
            assert all(is_free(port) for port in ports)
        await use_cluster("t")

    asyncio.run(main())
    wait_for(lambda: os_thread_count() <= threads)


def test_a_loop_ends_without_waiting_for_cancelled_calls():
    async def main() -> None:
        async with chronik.AsyncCluster(1) as cluster:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(cluster.wait_for_group("nobody", timeout=HOUR), 0.1)

    # If the loop waited for the call, the test would exceed its timeout.
    asyncio.run(main())
