"""Shared code for the `login` job, which tries to produce and consume with each of several security settings."""

import json
import logging
import multiprocessing
import os
import signal
import ssl
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any, NoReturn

from reporting import report

ATTEMPT_SECONDS = 45


def run_attempts(folder: str, topics: str, attempt: Callable[[str, dict[str, Any]], None]) -> None:
    """Calls `attempt` for each topic with the settings in its file, which use librdkafka's names.

    These clients retry a failed authentication indefinitely, some inside their constructor. Each attempt therefore
    runs in a child process, which `report_failure_and_exit` can end.
    """

    def run(topic: str) -> None:
        signal.alarm(ATTEMPT_SECONDS)  # ends the child even if its parent has been killed
        try:
            attempt(topic, json.loads(Path(folder, topic).read_text()))
        except Exception as error:
            report_failure_and_exit(repr(error))

    logging.basicConfig(handlers=[logging.StreamHandler(), AuthenticationFailureHandler()])
    for topic in topics.split(","):
        process = multiprocessing.get_context("fork").Process(target=run, args=(topic,))
        process.start()
        process.join()
        if process.exitcode != 0:
            raise RuntimeError(f"the attempt for {topic} exited with status {process.exitcode}")


def report_failure_and_exit(error: str) -> NoReturn:
    """Reports the error and ends the attempt's process. It can be called from any thread."""
    report("refused", error=error)
    os._exit(0)


class AuthenticationFailureHandler(logging.Handler):
    """Detects a failed authentication in the log, the only place where kafka-python and aiokafka report it."""

    def emit(self, record: logging.LogRecord) -> None:
        if any(marker in record.getMessage() for marker in ("AuthenticationFailed", "socket disconnected")):
            report_failure_and_exit(record.getMessage())


def security_options(settings: dict[str, str], token_provider: Callable[[str], object]) -> dict[str, Any]:
    """Converts librdkafka settings to the keyword arguments of kafka-python and aiokafka."""
    context = ssl.create_default_context(cadata=settings["ssl.ca.pem"])
    security = {"security_protocol": settings["security.protocol"], "ssl_context": context}
    if "ssl.key.pem" in settings:
        with tempfile.NamedTemporaryFile("w") as file:
            print(settings["ssl.certificate.pem"], settings["ssl.key.pem"], sep="\n", file=file, flush=True)
            context.load_cert_chain(file.name)
        return security
    return security | {
        "sasl_mechanism": settings["sasl.mechanism"],
        "sasl_plain_username": settings.get("sasl.username"),
        "sasl_plain_password": settings.get("sasl.password"),
        "sasl_oauth_token_provider": token_provider(settings["token"]) if "token" in settings else None,
    }
