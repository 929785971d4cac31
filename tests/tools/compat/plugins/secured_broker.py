"""A plugin for kafka-python's suite: tests that would start a broker with SASL or TLS get a listener of ours.

It runs in the suite's environment, and `suites` tells it the ports and the folder of the certificates.
"""

from __future__ import annotations

import os

from kafka import KafkaAdminClient
from test.integration.fixtures import KafkaFixture, client_params


class ChronikFixture(KafkaFixture):
    """The listener that has this security protocol."""

    def __init__(self, broker_id: int, transport: str, **options: object) -> None:
        port = int(os.environ[f"PORT_{transport}"])
        super().__init__("localhost", port, broker_id, external=True, transport=transport, **options)
        self.ssl_dir = os.environ["CERTIFICATES"]

    def get_topic_names(self) -> list[str]:
        """The suite would ask kafka-topics.sh."""
        with KafkaAdminClient(**client_params(self)) as admin:
            return admin.list_topics()


KafkaFixture.instance = ChronikFixture
