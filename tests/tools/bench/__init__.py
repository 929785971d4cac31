"""The benchmark driver behind `make bench`. It measures the tables of docs/reference/benchmarks.md.

To add a table:

1. Write a function under `measurements/` that takes a `Run` and yields one `Sample` per cell and round.
2. Give it a name in `TABLES` in `measurements/__init__.py`.
3. Describe its method in the manual, followed by the line ``*Table `NAME`: not measured.*``.
4. Run `make bench BENCH_ARGS="NAME --write"`.
"""
