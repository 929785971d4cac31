"""Raw connections of a chosen user to a test cluster with SASL."""

from contextlib import ExitStack

from chronik._kafka.connection import sasl
from chronik.testing import Connection


def connect_as(address: str, user: str, password: str, *, timeout: float = 20.0) -> Connection:
    """Authenticates with PLAIN. At the address that the cluster advertises, a `Connection` would be its super user."""
    with ExitStack() as on_failure:
        connection = on_failure.enter_context(Connection(address.replace("127.0.0.1", "localhost"), timeout=timeout))
        identity = sasl.Identity("PLAIN", user, lambda: password)
        sasl.authenticate(lambda api, **fields: connection.ask(api, 1, **fields), address, identity)
        on_failure.pop_all()
    return connection
