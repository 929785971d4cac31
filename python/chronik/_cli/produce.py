"""``chronik produce``: writes files, piped input or typed lines as records."""

import contextlib
import functools
import os
import stat
import sys
from argparse import Namespace
from collections.abc import Callable, Iterator

from .. import _chronik
from .._common.counts import format_count
from .._common.suggestions import did_you_mean
from .._formats import limits
from .._formats.lines import LineError
from .._formats.records import InputOptions, RecordReader
from .._kafka.client.brokers import Brokers
from .._kafka.client.producer import Producer
from .._platform import system
from ..errors import ChronikError
from .terminal import Progress, print_notice, print_result

_STANDARD_INPUT = "-"
_Warn = Callable[[str], None]


class _InputError(ChronikError):
    """An error in the input, as opposed to an error of the cluster."""


def produce(brokers: Brokers, options: Namespace) -> None:
    """Writes all input and reports the number of records written, even after a failure."""
    paths = options.files or [_STANDARD_INPUT]
    # Connect first, so that a wrong address is reported before a large file is read.
    brokers.metadata([])
    # A file is read twice, but each warning is printed once.
    warn = functools.cache(print_notice)
    total = _validate_files(paths, options, warn)
    is_new = _is_topic_missing(brokers, options.topic)
    producer = Producer(brokers, options.topic, options.compression)
    if is_new and not options.quiet:
        others = [topic["name"] for topic in brokers.retry(brokers.metadata)["topics"] if not topic["is_internal"]]
        print_notice(f"created topic {options.topic!r}, which did not exist{did_you_mean(options.topic, others)}")
    is_interactive = _STANDARD_INPUT in paths and system.is_terminal(sys.stdin)
    if is_interactive and not options.quiet:
        print_notice(f"Type one record per line. Press {system.END_OF_INPUT_KEYS} to finish.")
    try:
        with Progress("writing", "record", total, enabled=not (is_interactive or options.quiet)) as progress:
            _write_inputs(producer, paths, options, progress, warn)
    except BaseException:
        uncertain = sum(producer.uncertain.values())
        more = f"; {uncertain:,} more may have been written" if uncertain else ""
        print_notice(f"stopped after writing {format_count(producer.written, 'record')} to {options.topic}{more}")
        raise
    print_result(options.json, {"topic": options.topic, "records": producer.written}, [])
    if not (options.json or options.quiet):
        print_notice(f"wrote {format_count(producer.written, 'record')} to {options.topic}")


def _is_topic_missing(brokers: Brokers, topic: str) -> bool:
    (found,) = brokers.retry(lambda: brokers.metadata([topic]))["topics"]
    return _chronik.error_name(found["error_code"]) == "UNKNOWN_TOPIC_OR_PARTITION"


def _validate_files(paths: list[str], options: Namespace, warn: _Warn) -> int | None:
    """Validates all regular files before anything is written, so that an invalid file is not partially written.

    Returns the total number of records, or None if an input is a pipe or a terminal, which cannot be read twice.
    """
    count, is_count_known = 0, True
    with Progress("checking", "record", None, enabled=not options.quiet) as progress:
        for path in paths:
            with _translate_input_errors(path):
                mode = os.stat(sys.stdin.fileno() if path == _STANDARD_INPUT else path).st_mode
            if not (stat.S_ISREG(mode) or stat.S_ISDIR(mode)):
                is_count_known = False
                continue
            with _open_input(path) as descriptor:
                start = os.lseek(descriptor, 0, os.SEEK_CUR)
                for _ in _read_records(_read_chunks(descriptor, lambda: None), path, options, warn):
                    count += 1
                    progress.show(count)
                os.lseek(descriptor, start, os.SEEK_SET)
    return count if is_count_known else None


def _write_inputs(producer: Producer, paths: list[str], options: Namespace, progress: Progress, warn: _Warn) -> None:
    def flush() -> None:
        producer.flush()
        progress.show(producer.written)

    try:
        for path in paths:
            with _open_input(path) as descriptor:
                for record in _read_records(_read_chunks(descriptor, flush), path, options, warn):
                    producer.send(record)
                    progress.show(producer.written)
    except _InputError:
        # Flush, so that exactly the records before the invalid line are written.
        flush()
        raise
    flush()


def _read_records(chunks: Iterator[bytes], path: str, options: Namespace, warn: _Warn) -> RecordReader:
    given = InputOptions(**{name: value for name, value in vars(options).items() if name in InputOptions._fields})
    return RecordReader(chunks, path, given, lambda text: warn(f"{_name_of(path)}: {text}"))


def _name_of(path: str) -> str:
    return "standard input" if path == _STANDARD_INPUT else path


@contextlib.contextmanager
def _translate_input_errors(path: str) -> Iterator[None]:
    name = _name_of(path)
    try:
        yield
    except LineError as error:
        raise _InputError(f"{name}, {error}") from None
    except OSError as error:
        raise _InputError(
            f"cannot read {name}: {error.strerror}; give a readable file, or pipe the records to the command"
        ) from None


@contextlib.contextmanager
def _open_input(path: str) -> Iterator[int]:
    with (
        _translate_input_errors(path),
        open(os.dup(sys.stdin.fileno()) if path == _STANDARD_INPUT else path, "rb", 0) as file,
    ):
        yield file.fileno()


def _read_chunks(descriptor: int, before_waiting: Callable[[], None]) -> Iterator[bytes]:
    """Yields the input in chunks as it becomes available.

    Calls ``before_waiting`` before a read that would block. The caller flushes its records there, because a source
    such as ``tail -f`` may stay idle for hours.
    """
    while chunk := system.read_input(descriptor, limits.READ_BYTES, before_waiting):
        yield chunk
