"""One file an area. Every public function of it is a question: it gets a `Broker` and returns what matters as JSON.

Names, times, ids and texts for people are left out, so that the same broker always answers the same.
"""

from __future__ import annotations

import importlib
import pkgutil
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import ModuleType
from typing import Any

from ..broker import Broker

AREAS = tuple(module.name for module in pkgutil.iter_modules(__path__))
# What both brokers are started with; all else is their own default. A chronik in a test process hurries its groups, so
# Kafka's defaults are told to it.
SETTINGS = {
    "group.initial.rebalance.delay.ms": "0",
    "group.min.session.timeout.ms": "6000",
    "group.consumer.min.session.timeout.ms": "45000",
    "group.consumer.min.heartbeat.interval.ms": "5000",
    "group.consumer.heartbeat.interval.ms": "5000",
    "group.share.min.session.timeout.ms": "45000",
    "group.share.min.heartbeat.interval.ms": "5000",
    "group.share.heartbeat.interval.ms": "5000",
    "group.streams.initial.rebalance.delay.ms": "3000",
    "group.streams.assignment.interval.ms": "1000",
    "group.streams.min.session.timeout.ms": "45000",
    "group.streams.min.heartbeat.interval.ms": "5000",
    "group.streams.heartbeat.interval.ms": "5000",
}
CONCURRENCY = 8

Scenario = Callable[[Broker], Any]


def settings(area: str) -> dict[str, str]:
    """What the brokers of an area are started with: some have `SETTINGS` of their own."""
    return SETTINGS | getattr(_module(area), "SETTINGS", {})


def scenarios(area: str) -> dict[str, Scenario]:
    """The questions of an area by name, in the order of its file."""
    module = _module(area)
    return {
        name: member
        for name, member in vars(module).items()
        if callable(member) and getattr(member, "__module__", "") == module.__name__ and not name.startswith("_")
    }


def run_area(area: str, address: str) -> dict[str, Any]:
    """All answers of an area. A question that fails is answered by its exception."""

    def run_scenario(scenario: Scenario) -> Any:
        with Broker(address) as broker:
            try:
                return scenario(broker)
            except Exception as error:
                traceback.print_exc(limit=-2)
                return f"failed: {type(error).__name__}"

    by_name = scenarios(area)
    with ThreadPoolExecutor(getattr(_module(area), "CONCURRENCY", CONCURRENCY)) as pool:
        return dict(zip(by_name, pool.map(run_scenario, by_name.values()), strict=True))


def _module(area: str) -> ModuleType:
    return importlib.import_module(f"{__name__}.{area}")
