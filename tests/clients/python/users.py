"""The job `login`: the settings of each user, and an attempt with them."""

from __future__ import annotations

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
    """Tries each topic with its settings, which have the names of librdkafka.

    These clients try a refused login again and again, some inside their constructor, so each attempt has a process
    that `report_failure_and_exit` can end.
    """

    def run(topic: str) -> None:
        signal.alarm(ATTEMPT_SECONDS)  # so that it ends also when its parent was killed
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
    """Ends an attempt, from whichever thread."""
    report("refused", error=error)
    os._exit(0)


class AuthenticationFailureHandler(logging.Handler):
    """kafka-python and aiokafka tell only their log that a login was refused."""

    def emit(self, record: logging.LogRecord) -> None:
        if any(marker in record.getMessage() for marker in ("AuthenticationFailed", "socket disconnected")):
            report_failure_and_exit(record.getMessage())


def security_options(settings: dict[str, str], token_provider: Callable[[str], object]) -> dict[str, Any]:
    """The settings as kafka-python and aiokafka take them."""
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
