"""Stall: Quix Streams does not resume a changelog partition that is assigned while it is already restoring state."""

import threading

import pytest
from quixstreams import Application

TIMEOUT = 20


def fill_basket(servers, state_dir, last_item):
    """Runs an instance until it has handled `last_item`, and returns the basket at that point."""
    app = Application(servers, consumer_group="baskets", auto_offset_reset="earliest", state_dir=state_dir)
    result = []

    def add(item, state):
        basket = sorted({*state.get("basket", []), item})
        state.set("basket", basket)
        if item == last_item:
            result[:] = basket
            app.stop()

    app.dataframe(app.topic("items", value_deserializer="str")).update(add, stateful=True)
    # The timeout of `run` does not cover the recovery of state.
    deadline = threading.Timer(TIMEOUT, app.stop)
    deadline.start()
    try:
        app.run()
    finally:
        deadline.cancel()
    return result


@pytest.mark.chronik(nodes=3, topics={"items": 1})
def test_a_new_instance_restores_the_basket(chronik_cluster, tmp_path):
    chronik_cluster.produce_many("items", ["a", "b"], key="ada")
    assert fill_basket(chronik_cluster.bootstrap_servers, tmp_path / "old", "b") == ["a", "b"]
    chronik_cluster.produce_many("items", ["c", "d"], key="ada")
    assert fill_basket(chronik_cluster.bootstrap_servers, tmp_path / "new", "d") == ["a", "b", "c", "d"]
