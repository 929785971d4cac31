"""The scenarios of the comparison, with one module per area.

Every public function of such a module is a scenario: it takes a `Broker` and returns a result that can be written as
JSON. Results omit generated names, times, ids and error messages, so that a broker gives the same result in every run.

The names of the modules and scenarios, and the labels in their results, are keys in the recordings (`kafka-VERSION/`)
and in `on_purpose.toml`. Renaming one requires updating both.
"""

import importlib
import pkgutil
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import ModuleType
from typing import Any

from ..broker import Broker

AREAS = tuple(module.name for module in pkgutil.iter_modules(__path__))
# The settings of both brokers; everything else keeps each broker's default. An embedded chronik cluster shortens its
# group timeouts for tests, so most of these restore Kafka's defaults.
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
# The number of scenarios that run concurrently. An area can override it.
CONCURRENCY = 8

Scenario = Callable[[Broker], Any]


def settings(area: str) -> dict[str, str]:
    """Returns the broker settings for an area: the common `SETTINGS`, overridden by the area's own."""
    return SETTINGS | getattr(_module(area), "SETTINGS", {})


def scenarios(area: str) -> dict[str, Scenario]:
    """Returns the scenarios of an area by name, in definition order."""
    module = _module(area)
    return {
        name: member
        for name, member in vars(module).items()
        if callable(member) and getattr(member, "__module__", "") == module.__name__ and not name.startswith("_")
    }


def run_area(area: str, address: str) -> dict[str, Any]:
    """Runs all scenarios of an area and returns their results by name.

    If a scenario raises an exception, its result is "failed: " followed by the exception's type.
    """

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
