"""What the package passes to the extension module for an interception."""

from typing import NamedTuple


class InterceptOptions(NamedTuple):
    """The arguments of ``intercept`` for the extension module, which validates the names and the combinations."""

    api: str | None
    topic: str | None
    partition: int | None
    group: str | None
    transactional_id: str | None
    client_id: str | None
    node: int | None
    needs_selection: bool
    skip: int
    probability: float | None
    seed: int | None
    times: int | None
    delay_ms: int
    error: str | None
    after: bool
    drop_response: bool
