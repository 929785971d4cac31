"""``wait_for`` awaits or rejects an asynchronous predicate. It never treats a coroutine object as true."""

import asyncio
import gc
import warnings
from datetime import timedelta

import pytest

import chronik
from chronik.testing import wait_for


async def never() -> bool:
    return False


async def async_generator():
    yield False


class AsyncCallable:
    async def __call__(self) -> bool:
        return False


NOT_AWAITED = {
    "compared": lambda: never() != 1,
    "negated": lambda: not never(),
    "converted": lambda: bool(never()),
    "in a list": lambda: [never()],
    "in all()": lambda: all(never() for _ in range(2)),
}
AWAITABLE = {"function": never, "lambda": lambda: never(), "object": AsyncCallable()}  # noqa: PLW0108


def wait_asynchronously(predicate, timeout=0.01):
    asyncio.run(chronik.AsyncCluster(1).wait_for(predicate, timeout))


WAITS = [wait_for, chronik.Cluster(1).wait_for, wait_asynchronously]


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("wait", WAITS[:2])
@pytest.mark.parametrize("predicate", AWAITABLE.values(), ids=list(AWAITABLE))
def test_a_blocking_wait_rejects_an_async_predicate(wait, predicate):
    with pytest.raises(chronik.InvalidTypeError, match=r"cannot await.*AsyncCluster\.wait_for"):
        wait(predicate)


@pytest.mark.parametrize("predicate", AWAITABLE.values(), ids=list(AWAITABLE))
def test_an_async_wait_awaits_an_async_predicate(predicate):
    with pytest.raises(chronik.ClusterTimeoutError):
        wait_asynchronously(predicate)


@pytest.mark.parametrize("action", ["ignore", "error"])
@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize("predicate", NOT_AWAITED.values(), ids=list(NOT_AWAITED))
def test_a_coroutine_that_is_not_awaited_is_rejected_under_any_warning_filter(wait, predicate, action):
    with warnings.catch_warnings():
        warnings.simplefilter(action, RuntimeWarning)
        with pytest.raises(chronik.InvalidTypeError, match=r"calls never\(\) without awaiting it"):
            wait(predicate)


def test_an_async_predicate_that_forgets_await_is_not_true():
    async def compares_coroutine():
        await asyncio.sleep(0)
        return never() != 1

    async def returns_coroutine():
        return never()

    with pytest.raises(chronik.InvalidTypeError, match="without awaiting it"):
        wait_asynchronously(compares_coroutine)
    with pytest.raises(chronik.ClusterTimeoutError):
        wait_asynchronously(returns_coroutine)


def test_a_lambda_cannot_compare_the_leader_of_an_async_cluster():
    async def main():
        async with chronik.AsyncCluster(1) as cluster:
            await cluster.create_topic("orders")
            leader = await cluster.leader("orders")
            await cluster.wait_for(lambda: cluster.leader("orders") != leader)

    with pytest.raises(chronik.InvalidTypeError, match=r"AsyncCluster\.leader\(\) without awaiting"):
        asyncio.run(main())


@pytest.mark.parametrize("wait", WAITS)
@pytest.mark.parametrize("predicate", [async_generator, lambda: (False for _ in "x"), True])
def test_generators_and_values_are_rejected(wait, predicate):
    with pytest.raises(chronik.InvalidTypeError, match="predicate"):
        wait(predicate)


@pytest.mark.chronik(nodes=1)
def test_a_record_filter_cannot_compare_a_coroutine(chronik_cluster):
    chronik_cluster.produce("orders", "first")
    with pytest.raises(chronik.InvalidTypeError, match=r"calls never\(\) without awaiting it"):
        chronik_cluster.wait_for_records("orders", where=lambda _: never() != 1)


def test_unrelated_coroutine_collected_during_a_wait_keeps_its_warning():
    cycle = [never()]
    cycle.append(cycle)
    holder = [cycle]
    del cycle
    with pytest.warns(RuntimeWarning, match="never awaited"):
        wait_for(lambda: holder.clear() or gc.collect() >= 0)


def test_a_coroutine_that_another_task_discards_keeps_its_warning():
    async def main():
        entered, discarded = asyncio.Event(), asyncio.Event()

        async def predicate():
            entered.set()
            return await discarded.wait()

        waiting = asyncio.create_task(chronik.AsyncCluster(1).wait_for(predicate))
        await entered.wait()
        never()
        discarded.set()
        await waiting

    with pytest.warns(RuntimeWarning, match="never awaited"):
        asyncio.run(main())


def test_a_wait_leaves_no_hook_installed():
    before = dict(vars(warnings)), list(gc.callbacks)
    with pytest.raises(ZeroDivisionError):
        wait_for(lambda: 1 / 0)
    assert (vars(warnings), gc.callbacks) == before
    assert warnings._warn_unawaited_coroutine.__module__.endswith("warnings")


@pytest.mark.parametrize("wait", WAITS)
def test_a_timeout_names_the_condition(wait):
    with pytest.raises(TimeoutError, match=r"after 0\.01 s waiting for the condition at test_predicates\.py:\d+"):
        wait(lambda: False, timedelta(milliseconds=10))
