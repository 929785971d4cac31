"""The base class that connects ``chronik.Cluster`` and ``chronik.Node`` to the cluster's ``Runtime``."""

lazy from .runtime import Runtime


class RuntimeHandle:
    """A public object through which users operate on a cluster: a ``Cluster`` or a ``Node``."""

    _runtime: Runtime


def runtime_of(handle: RuntimeHandle) -> Runtime:
    """Returns the internal interface of a cluster, or of the cluster that a node belongs to."""
    return handle._runtime  # noqa: SLF001
