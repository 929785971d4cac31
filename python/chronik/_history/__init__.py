"""Records the requests and responses of clients as a history, which the consistency checker then verifies.

- ``events``: ``History``, the log of operations, and ``Verdict``, the result of a check;
- ``recording``: ``Recording``, a history that is filled by the background clients in ``writers`` and ``readers``;
- ``cluster_recording``: a recording on a ``chronik.Cluster``, which heals the cluster before the final reads;
- ``connections``: a wrapper that records the requests of a ``Connection``;
- ``wrapped``: wrappers that record kafka-python's producers and consumers.

The consistency rules are in ``rust/chronik-history``, which also checks the histories of the simulator.

At run time this package may import ``_common``, ``_cluster``, ``_kafka``, ``_waiting``, ``chronik.errors`` and the
extension module.
"""

from .cluster_recording import ClusterRecording
from .events import History, Operation, Verdict
from .recording import Recording, Target

__all__ = ["ClusterRecording", "History", "Operation", "Recording", "Target", "Verdict"]
