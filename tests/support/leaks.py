"""Fails a test that leaves a kafka-python client running, and closes the sockets that this client library leaks.

A client that is not closed keeps reconnecting during later tests. kafka-python 3.0.12 also does not close the socket of
a failed connection attempt. The garbage collector would report those sockets during some unrelated test, and
`pyproject.toml` turns every ResourceWarning into an error.
"""

import socket
import threading
from collections.abc import Generator

import pytest
from kafka.net.inet import KafkaNetSocket

JOIN_SECONDS = 10


def client_threads() -> set[threading.Thread]:
    return {thread for thread in threading.enumerate() if thread.name.startswith("kafka-io-")}


@pytest.fixture(scope="session")
def kafka_python_sockets() -> Generator[list[socket.socket]]:
    """The sockets that kafka-python has created and that may still be open."""
    created: list[socket.socket] = []
    create = KafkaNetSocket.socket

    def create_and_record(*arguments: object, **keywords: object) -> socket.socket:
        new = create(*arguments, **keywords)
        created.append(new)
        return new

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(KafkaNetSocket, "socket", create_and_record)
        yield created
    for leaked in created:
        leaked.close()


@pytest.fixture(autouse=True)
def _no_client_outlives_the_test(kafka_python_sockets: list[socket.socket]) -> Generator[None]:
    before = client_threads()
    yield
    for thread in client_threads() - before:
        thread.join(JOIN_SECONDS)
    running = client_threads()
    # A client of a fixture with a wider scope may still be using its sockets.
    while kafka_python_sockets and not running:
        kafka_python_sockets.pop().close()
    if leaked_threads := running - before:
        pytest.fail(
            f"the test did not close its kafka-python clients: {sorted(thread.name for thread in leaked_threads)}"
        )
