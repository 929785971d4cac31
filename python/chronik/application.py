"""An application under test that runs as a supervised process."""

from collections.abc import Callable
from types import TracebackType

from ._common.durations import Duration
from ._waiting.blocking import wait_for
lazy from ._cluster.supervisor import Supervisor


class Application:
    """A process that :meth:`chronik.Cluster.application` has started, and that is restarted as in a deployment.

    It is a context manager: the end of the ``with`` block stops it.

    Example:
        with cluster.application([sys.executable, "billing.py"]) as billing:
            cluster.wait_for_members("billing")
            billing.kill()
            cluster.wait_for_group("billing")
    """

    def __init__(self, supervisor: Supervisor, on_kill: Callable[[], None]) -> None:
        """For internal use; call :meth:`chronik.Cluster.application`."""
        self._supervisor, self._on_kill = supervisor, on_kill

    @property
    def pid(self) -> int:
        """The process ID of the most recent start."""
        return self._supervisor.pid

    @property
    def is_running(self) -> bool:
        """Whether the process is running or is being restarted."""
        return self._supervisor.status is None

    @property
    def restarts(self) -> int:
        """How often the process has been restarted, after a kill or an error."""
        return self._supervisor.restarts

    @property
    def output(self) -> str:
        """The last MiB of the standard output and standard error of all starts, with a line for each kill or error."""
        return self._supervisor.output()

    def kill(self) -> None:
        """Kills the process and its descendants, as the failure of their host would.

        Its members are evicted from their consumer groups, so that the next start does not wait for their sessions to
        expire. The call returns when the process has been started again, or with ``restart=False`` when it has ended.

        Raises:
            ClusterStateError: The application has ended.

        Example:
            billing.kill()
        """
        self._on_kill()
        self._supervisor.kill()

    def wait(self, timeout: Duration = 30) -> int:
        """Waits until the application has ended by itself.

        Args:
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Returns:
            The exit status. An error is returned only with ``restart=False``, or after 20 exits with an error.

        Raises:
            ClusterTimeoutError: The application is still running.

        Example:
            assert importer.wait() == 0
        """
        wait_for(lambda: not self.is_running, timeout, f"{self._supervisor.name} to exit")
        assert self._supervisor.status is not None
        return self._supervisor.status

    def stop(self) -> None:
        """Ends the application with SIGTERM, and kills what remains after 5 seconds. Does nothing if it has ended.

        Example:
            billing.stop()
        """
        self._supervisor.stop()

    def __enter__(self) -> Application:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.stop()

    def __repr__(self) -> str:
        state = f"process {self.pid}" if self.is_running else f"exit status {self._supervisor.status}"
        return f"<chronik.Application {self._supervisor.name}, {state}>"
