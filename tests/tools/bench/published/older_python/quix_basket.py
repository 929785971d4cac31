"""A Quix Streams application that collects items in its state, and writes the basket to a JSON file.

quix_basket.py STATE_DIR LAST_ITEM RESULT_FILE
"""

import json
import os
import sys
import threading
from pathlib import Path

from quixstreams import Application, State

TIMEOUT = 20


def fill_basket(servers: str, state_dir: str, last_item: str) -> list[str]:
    """Runs an instance until it has handled `last_item`, and returns the basket at that point."""
    app = Application(servers, consumer_group="baskets", auto_offset_reset="earliest", state_dir=state_dir)
    result = []

    def add(item: str, state: State) -> None:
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


if __name__ == "__main__":
    state_dir, last_item, result_file = sys.argv[1:]
    Path(result_file).write_text(json.dumps(fill_basket(os.environ["KAFKA_BOOTSTRAP_SERVERS"], state_dir, last_item)))
