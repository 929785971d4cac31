"""A Quix Streams 2 application that writes a bill for each order. Its argument is the state directory."""

import os
import sys

from quixstreams import Application


def serve(state_dir: str) -> None:
    app = Application(
        os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        consumer_group="billing",
        auto_offset_reset="earliest",
        state_dir=state_dir,
    )
    orders = app.dataframe(app.topic("orders", value_deserializer="str"))
    app.run(orders.apply(str.upper).to_topic(app.topic("bills", value_serializer="str")))


if __name__ == "__main__":
    serve(sys.argv[1])
