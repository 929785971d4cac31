"""The benchmark driver behind `make bench`. It prints tables, of which docs/reference/benchmarks.md shows some rows.

To add a table:

1. Write a function under `measurements/` that takes a `Run` and yields one `Sample` per cell and round.
2. Give it a name in `TABLES` in `measurements/__init__.py`.
3. To publish it, describe its method in the manual, followed by the line ``*Table `NAME`: not measured.*``.
4. Run `make bench BENCH_ARGS="NAME --write"`, and delete the rows that the manual does not need.

A count that must be 0 belongs in a test, not in the manual.
"""
