"""`python -m tests.tools.kafka_tests`: runs Apache Kafka's integration tests against `chronik-server`.

The exit status is 0 if exactly the tests in `expected.toml` fail, 1 for other results, and 2 if the tests cannot run.
"""

import argparse
import signal
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

from tests.support.servers import SERVER

from .build import FOLDER
from .catalogue import AREAS, CLASSES, EXPECTED
from .jvm import missing_requirement
from .report import PAGE, render_table, with_table
from .results import NOT_RUN, Result, Store
from .run import Batch, Pool
from .verdict import problem, problems

MAX_PROBLEM_LENGTH = 400


def argument_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.kafka_tests", description=__doc__)
    selectors = f"Class, Class.method (both may contain *), or an area: {', '.join(AREAS)}"
    parser.add_argument("--only", nargs="+", default=["*"], metavar="TESTS", help=selectors)
    parser.add_argument("--server", type=Path, default=SERVER, metavar="PATH", help="the chronik-server binary")
    parser.add_argument("--jobs", type=int, default=8, help="concurrent JVMs, of about 400 MB each (default: 8)")
    parser.add_argument("--timeout", type=float, default=300, help="seconds for one test (default: 300)")
    parser.add_argument("--output", type=Path, default=FOLDER, metavar="PATH", help="the folder for results and logs")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--rerun", action="store_true", help="run only tests whose last result is unexpected or missing")
    mode.add_argument("--write", action="store_true", help="run no test, and put the stored results into the manual")
    return parser


def main(arguments: Sequence[str]) -> int:
    parser = argument_parser()
    options = parser.parse_args(arguments)
    if missing := missing_requirement():
        parser.error(missing)
    if options.jobs < 1 or options.timeout <= 0:
        parser.error("--jobs and --timeout must be positive")
    if options.write and options.only != ["*"]:
        parser.error("--write covers all tests; omit --only")
    if not options.write and not options.server.is_file():
        parser.error(f"{options.server} does not exist; run `make install`, or pass --server")
    classes = [each for each in CLASSES if any(map(each.may_match, options.only))]
    store, logs = Store(options.output / "results"), options.output.resolve() / "logs"
    with closing(Pool(classes, options.server.resolve(), logs, options.jobs)) as pool:
        batches = selected(pool.discover(), options.only)
        for selector in options.only:
            if not selected(batches, [selector]):
                parser.error(f"{selector} matches no test, or only excluded ones; see classes.toml")
        if not options.write:
            run(pool, unexpected(batches, store) if options.rerun else batches, store, options.timeout)

    results = store.load(name for batch in batches for name in batch.names())
    table = render_table(results, EXPECTED)
    if options.write:
        if any(result.status == NOT_RUN for result in results):
            parser.error("some tests have no stored result; run them with --rerun")
        PAGE.write_text(with_table(PAGE.read_text(), table))
    whole_classes = [each.name for each in classes if any(each.matches(selector, "") for selector in options.only)]
    found = problems(results, EXPECTED, whole_classes)
    print("", *map(one_line, found), table, f"{len(found)} unexpected results; the logs are in {logs}", sep="\n")
    return 1 if found else 0


def selected(batches: Sequence[Batch], selectors: Sequence[str]) -> list[Batch]:
    return narrowed(batches, lambda batch, method: any(batch.test_class.matches(each, method) for each in selectors))


def unexpected(batches: Sequence[Batch], store: Store) -> list[Batch]:
    return narrowed(batches, lambda batch, method: bool(problems(store.load([batch.name(method)]), EXPECTED, [])))


def narrowed(batches: Sequence[Batch], keep: Callable[[Batch, str], bool]) -> list[Batch]:
    kept = (Batch(batch.test_class, [method for method in batch.methods if keep(batch, method)]) for batch in batches)
    return [batch for batch in kept if batch.methods]


def run(pool: Pool, batches: Sequence[Batch], store: Store, timeout: float) -> None:
    methods = [name for batch in batches for name in batch.names()]
    # After an interruption, `--rerun` then continues with the remaining tests instead of trusting older results.
    store.save([Result(method, 1, NOT_RUN) for method in methods])
    print(f"running {len(methods)} test methods", flush=True)
    start, finished = time.monotonic(), set()
    for results in pool.run(batches, timeout):
        store.save(results)
        for result in results:
            finished.add(result.method)
            text = problem(result, EXPECTED)
            text = f"UNEXPECTED {one_line(text)}" if text else f"{result.name} {result.status} as expected"
            print(f"[{len(finished)}/{len(methods)}, {time.monotonic() - start:.0f} s] {text}", flush=True)


def one_line(text: str) -> str:
    return " ".join(text.split())[:MAX_PROBLEM_LENGTH]


if __name__ == "__main__":
    # Unwinds the stack, which stops the JVMs.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
