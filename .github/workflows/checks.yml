# The same checks that contributors run locally.
name: checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
  # release.yml publishes only after these checks.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.10"
      - run: sudo apt-get update && sudo apt-get install --yes prometheus
      - run: bash .ci/run

  dependencies:
    name: cargo deny (${{ matrix.checks }})
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    strategy:
      matrix:
        checks: [bans licenses sources, advisories]
    # A new advisory can appear at any time, so it must not fail an unrelated change.
    continue-on-error: ${{ matrix.checks == 'advisories' }}
    steps:
      - uses: actions/checkout@v6
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check ${{ matrix.checks }}

  macos:
    name: demo and tests on macOS
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: make demo
      - run: cargo test --locked -p chronik-log -p chronik-node -p chronik-server -- --include-ignored
      - run: make install
      - run: .venv/bin/python -m pytest -n 3 --dist worksteal tests/api/test_lifecycle.py tests/broker/test_faults.py tests/server/test_processes.py tests/plugin/test_fixtures.py

  windows:
    name: demo and tests on Windows
    runs-on: windows-2025
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          # The last version with a coarse monotonic clock.
          python-version: "3.12"
      - run: python -m venv .venv
      - run: .venv/Scripts/python -m pip install --requirement tests/requirements.txt .
      - run: .venv/Scripts/python -m chronik demo
      - run: cargo test --locked -p chronik-log --test integration open_files
      - run: .venv/Scripts/python -m pytest -n 3 --dist worksteal -m "not extended or extended(slow=True)" examples tests/api tests/cli tests/plugin tests/server tests/windows
