"""Loss: Quix Streams commits the offset of an input record without checking that its output was delivered."""

import os
import sys

import pytest

TIMEOUT = 30


def serve(state_dir):
    # Only the application process needs this slow import.
    from quixstreams import Application

    app = Application(
        os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        consumer_group="billing",
        auto_offset_reset="earliest",
        state_dir=state_dir,
    )
    orders = app.dataframe(app.topic("orders", value_deserializer="str"))
    app.run(orders.apply(str.upper).to_topic(app.topic("bills", value_serializer="str")))


@pytest.mark.chronik(nodes=3, topics={"orders": 1, "bills": 1})
def test_every_order_is_billed(chronik_cluster, tmp_path):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    with chronik_cluster.application([sys.executable, __file__, str(tmp_path)]):
        chronik_cluster.wait_for(
            lambda: {record.text for record in chronik_cluster.records("bills")} == {"A", "B", "C"}, TIMEOUT
        )


if __name__ == "__main__":
    serve(sys.argv[1])
