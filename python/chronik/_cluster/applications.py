"""The method of ``chronik.Cluster`` that runs an application as a process."""

import os
from collections.abc import Mapping, Sequence
from typing import Final

from .._common import hooks
from ..application import Application
from ..errors import ClusterStateError, InvalidTypeError, InvalidValueError
from . import lifetime, options
from .mixin import ClusterBase

# Lazy, because `subprocess` would slow down the start of every cluster.
lazy from . import launch
lazy from .supervisor import Supervisor

RUNNING_APPLICATIONS_MAX: Final = 32


class Applications(ClusterBase):
    """Starts processes that use the cluster."""

    def application(
        self,
        argv: Sequence[str | os.PathLike[str]],
        *,
        env: Mapping[str, str | os.PathLike[str]] | None = None,
        cwd: str | os.PathLike[str] | None = None,
        restart: bool = True,
    ) -> Application:
        """Starts a process that chronik supervises, and that ``--chronik-explore`` may kill.

        The process is restarted when it is killed or exits with an error. It is stopped, with its descendants, at the
        end of its ``with`` block, of the test or scope that started it, or of the cluster, and also if this process
        is killed. The report of a failed test shows its output.

        Args:
            argv: The program and its arguments. No shell is involved.
            env: Variables in addition to those of this process, ``KAFKA_BOOTSTRAP_SERVERS`` and, if the cluster has a
                registry, ``SCHEMA_REGISTRY_URL``.
            cwd: The working directory. The default is that of this process.
            restart: With False, the process runs only once, and an exploration does not kill it.

        Returns:
            The running application.

        Raises:
            SystemRefusedError: The program cannot be started.

        Example:
            billing = cluster.application([sys.executable, "billing.py"], env={"GROUP": "billing"})
            cluster.wait_for_group("billing")
        """
        __tracebackhide__ = True  # pytest would show the variables, which may contain passwords
        runtime = self._runtime
        engine = runtime.running_engine()
        lifetime.check_process(runtime.pid)
        if isinstance(argv, (str, bytes)) or not isinstance(argv, Sequence):
            raise InvalidTypeError(f"argv={argv!r} is not a list; pass the program and each argument as an item")
        if not argv:
            raise InvalidValueError("argv is empty; pass the program and its arguments")
        if env is not None and not isinstance(env, Mapping):
            raise InvalidTypeError(f"env must be a dict of variables, not {type(env).__name__}")
        if sum(other.status is None for other in runtime.applications) >= RUNNING_APPLICATIONS_MAX:
            raise ClusterStateError(f"the cluster has {RUNNING_APPLICATIONS_MAX} running applications; stop one first")
        # Without the first variable, the output of a Python program would be lost when it is killed.
        variables = {"PYTHONUNBUFFERED": "1", **os.environ, launch.ADDRESS_VARIABLE: self.bootstrap_servers}
        if runtime.has_schema_registry:
            variables[launch.REGISTRY_VARIABLE] = runtime.schema_registry_url()
        for name, value in (env or {}).items():
            if "=" in options.text("a name in env", name):
                raise InvalidValueError(f"the name {name.partition('=')[0]!r} in env contains '='; remove it")
            variables[_text("a name in env", name)] = _text(f"env[{name!r}]", value)
        supervisor = Supervisor(
            [_text(f"argv[{index}]", word) for index, word in enumerate(argv)],
            variables,
            None if cwd is None else _text("cwd", cwd),
            restart=options.flag("restart", restart),
            engine=None if runtime.is_shared else engine,
        )
        # The process may connect before `start` returns, and the explorer finds the owner of a connection in this list.
        runtime.applications.append(supervisor)
        try:
            supervisor.start()
        except BaseException:
            runtime.applications.remove(supervisor)
            raise
        for callback in hooks.on_application:
            callback(supervisor.stop)

        def record_kill() -> None:
            with runtime.inject_fault(f"kill of the application {supervisor.name}"):
                pass

        return Application(supervisor, record_kill)


def _text(argument: str, value: object) -> str:
    __tracebackhide__ = True
    text = os.fspath(value) if isinstance(value, os.PathLike) else value
    if not isinstance(text, str):
        raise InvalidTypeError(f"{argument} must be a str or a path, not {type(value).__name__}; convert it with str()")
    if "\0" in text:
        raise InvalidValueError(f"{argument} contains a NUL character, which no process can receive; remove it")
    return text
