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
          # The last version is the default. The others run kafka-python 2.0, Bytewax and Quix Streams.
          python-version: |
            3.11
            3.12
            3.14
            3.15
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/clients/go/go.mod
          cache: false
      # The runner already has Chromium, PowerShell and helm. `.ci/run` unpacks promtool.
      - run: sudo apt-get update && sudo apt-get install --yes fish fonts-dejavu-core strace zsh
      - name: Allow the user namespaces of Kafka's tests and the full-disk tests
        run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      - run: bash .ci/run
        env:
          # The job `deployment` runs this file.
          PYTEST_ARGS: --ignore=tests/packaging/test_deployment.py
      - run: make test-long STRICT_SKIPS=1

  deployment:
    name: static server
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: rustup target add x86_64-unknown-linux-musl
      - run: make build develop server
      - run: .venv/bin/python -m pytest --strict-skips tests/packaging/test_deployment.py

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
          python-version: "3.15"
      - run: make demo
      - run: cargo test --locked -p chronik-log -p chronik-node -p chronik-server -- --include-ignored
      - run: make install
      - run: .venv/bin/python -m pytest -n 3 --dist worksteal --strict-skips tests/api/test_lifecycle.py tests/broker/test_faults.py tests/server/test_processes.py tests/plugin/test_fixtures.py

  windows:
    name: demo and tests on Windows
    runs-on: windows-2025
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: python -m venv .venv
      - run: .venv/Scripts/python -m pip install --requirement tests/requirements.txt .
      - run: .venv/Scripts/python -m chronik demo
      - run: cargo test --locked -p chronik-log --test integration open_files
      - run: .venv/Scripts/python -m pytest -n 3 --dist worksteal --strict-skips -m "not extended or extended(slow=True)" examples tests/api tests/cli tests/plugin tests/server tests/windows
