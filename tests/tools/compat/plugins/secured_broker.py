"""A pytest plugin for kafka-python's suite: tests that would start a SASL or TLS broker use chronik instead.

The plugin runs in the suite's own virtual environment. `suites` passes it the ports and the certificate directory
in environment variables.
"""

import os

from kafka import KafkaAdminClient
from test.integration.fixtures import KafkaFixture, client_params


class ChronikFixture(KafkaFixture):
    """Replaces the suite's broker fixture with the chronik listener for the security protocol `transport`."""

    def __init__(self, broker_id: int, transport: str, **options: object) -> None:
        port = int(os.environ[f"PORT_{transport}"])
        super().__init__("localhost", port, broker_id, external=True, transport=transport, **options)
        self.ssl_dir = os.environ["CERTIFICATES"]

    def get_topic_names(self) -> list[str]:
        """Lists topics with the admin client, because the original method runs kafka-topics.sh."""
        with KafkaAdminClient(**client_params(self)) as admin:
            return admin.list_topics()


KafkaFixture.instance = ChronikFixture
