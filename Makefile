# Builds, checks and measures chronik. `make help` lists the targets; CONTRIBUTING.md explains them.
#
# All output stays in this folder: .venv (Python) and target (Rust). `make demo` and `make test` need a C compiler, Rust
# and Python 3.10 or newer, and no root access.

SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

PYTHON ?= python3
PYTEST_WORKERS ?= 4
VENV := .venv
BIN := $(VENV)/bin
CARGO := cargo
WHEELS := target/wheels

# The extension must not be linked against libpython, which many systems lack; maturin sets the same, and an equal
# environment keeps cargo from building pyo3 twice.
export PYO3_BUILD_EXTENSION_MODULE := 1
export PIP_DISABLE_PIP_VERSION_CHECK := 1

# Property tests draw the same cases in every run, so that a failure is the change's; set another seed, and
# PROPTEST_CASES, to look for more.
export PROPTEST_RNG_SEED ?= 1

# The clients that tests run in a process of their own, because only one version fits into one environment.
OLD_CLIENTS := 2.0.2 2.2.21

.PHONY: help
help: ## this list
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 18

# Without a network both give up after a while, in many words; the last line says what to do.
NO_PACKAGES := { echo "missing: packages of PyPI; connect to the network, or name a mirror: export PIP_INDEX_URL=..." >&2; exit 1; }
NO_CRATES := { echo "missing: crates of crates.io; connect to the network, or name a mirror in ~/.cargo/config.toml" >&2; exit 1; }
HOST_TARGET = $(shell rustc -vV | sed -n 's/^host: //p')

# maturin warns that the package has a build backend of its own, which people need not hear.
WITHOUT_WARNING := 2> >(grep --line-buffered -v 'build-backend' >&2)

# An environment and a build of its own: quick to make, and nothing that tests or figures rest on.
DEMO := target/demo-venv

.PHONY: demo
demo: check-tools $(DEMO)/.ready crates ## produce to a leader, read from a follower, see the proof
	@echo "building chronik without optimisation, for a first look; this takes a minute or two ..."
	@$(DEMO)/bin/maturin build --locked --profile demo --interpreter $(DEMO)/bin/python --out target/demo-wheels \
	  $(WITHOUT_WARNING)
	@$(DEMO)/bin/python -m pip install --quiet --no-deps --force-reinstall target/demo-wheels/*.whl
	@$(DEMO)/bin/python -m chronik demo
	@echo "This build is not optimised, and its times are not those of the package that \`pip install .\` makes."

$(DEMO)/.ready: tests/requirements.txt
	@$(PYTHON) -m venv $(DEMO)
	@$(DEMO)/bin/python -m pip install --quiet --constraint $< maturin kafka-python crc32c || $(NO_PACKAGES)
	@touch $@

# With STRICT_SKIPS=1, as in CI, a check fails instead of being skipped when a program that it needs is missing.
export STRICT_SKIPS ?=

TEST_STAGES := venv fmt-check lint-python lint-web build develop stubs test-rust test-python
EXTENDED_STAGES := docs test-rust-long install clients test-python-all

.PHONY: test
test: check-tools ## format, lints, types, the Rust tests, and the Python tests with Python clients
	@bash .ci/stages $@ $(TEST_STAGES)

.PHONY: test-all
test-all: check-tools ## make test, then make test-extended
	@bash .ci/stages $@ $(TEST_STAGES) $(EXTENDED_STAGES)

.PHONY: test-extended
test-extended: check-tools ## long Rust tests, and all Python tests against the optimized wheel
	@bash .ci/stages $@ $(EXTENDED_STAGES)

.PHONY: bench
bench: install ## the load generator, built as pip builds the package, and clients of the installed wheel; BENCH_ARGS="groups --rounds 3"
	$(CARGO) run --locked --profile pip -p chronik-bench -- $(BENCH_ARGS)

# As fast as a release build nearly, with every assertion, and built in a fraction of the time.
SIM := $(CARGO) run --locked --quiet --profile sim -p chronik-sim
REGRESSIONS := rust/dev/sim/regressions
SIM_ARGS ?= --seeds 2000 --coverage 1

.PHONY: sim
sim: check-tools ## 2,000 simulated schedules of a minute each, and every rare path taken; SIM_ARGS="--seeds 100 --from 7"
	$(SIM) -- run --regressions $(REGRESSIONS) $(SIM_ARGS)
	$(SIM) -- meta --seeds 100

.PHONY: mutants
mutants: check-tools ## every planted bug is found, and the broker without one is not accused
	$(CARGO) test --locked --quiet --target-dir target/mutants -p chronik-log -p chronik-replica -p chronik-coordinator \
	  -p chronik-broker --features chronik-log/mutants,chronik-replica/mutants,chronik-coordinator/mutants,chronik-broker/mutants \
	  the_scenarios_above_kill_their_bugs
	$(SIM) --features mutants --target-dir target/mutants -- mutants $(MUTANTS_ARGS)

.PHONY: fuzz
fuzz: check-tools ## every fuzz target for FUZZ_SECONDS (25); FUZZ_ARGS names some of them
	@bash .ci/fuzz

.PHONY: chaos
chaos: install ## five runs of two minutes of chaos on three server processes; CHAOS_ARGS="--runs 1 --seconds 30 --seed 7"
	$(BIN)/python -m tests.tools.chaos $(CHAOS_ARGS)

.PHONY: upgrade-test
upgrade-test: install ## a rolling upgrade from release 0.1 and back, under load; UPGRADE_ARGS="--old PATH" skips building it
	$(BIN)/python -m tests.tools.upgrade $(UPGRADE_ARGS)

.PHONY: compat
compat: install clients ## every client and the suites of three of them, against chronik; COMPAT_ARGS="--only rskafka"
	$(BIN)/python -m tests.tools.compat $(COMPAT_ARGS)

.PHONY: parity
parity: install ## Apache Kafka and chronik, asked the same over the wire; PARITY_ARGS="--only produce --recorded"
	$(BIN)/python -m tests.tools.parity $(PARITY_ARGS)
	$(CARGO) test --locked --quiet -p chronik-security --test parity

.PHONY: scale
scale: install ## gigabytes, segments and partitions by the thousand, beside Apache Kafka; SCALE_ARGS="--only starts --gigabytes 2"
	$(BIN)/python -m tests.tools.scale $(SCALE_ARGS)

DOCS_VENV := target/docs-venv

.PHONY: docs
docs: $(DOCS_VENV)/.ready ## the manual as a searchable site, in target/site
	NO_MKDOCS_2_WARNING=1 $(DOCS_VENV)/bin/mkdocs build --strict

$(DOCS_VENV)/.ready: tests/tools/manual/requirements.txt
	$(PYTHON) -m venv $(DOCS_VENV)
	$(DOCS_VENV)/bin/python -m pip install --quiet --requirement $< || $(NO_PACKAGES)
	touch $@

.PHONY: crates
crates: ## download what is to be compiled
	@$(CARGO) fetch --locked --quiet --target $(HOST_TARGET) || $(NO_CRATES)

.PHONY: check-tools
check-tools: ## what is needed and what is missing
	@PYTHON="$(PYTHON)" bash .ci/check-tools

.PHONY: venv
venv: $(VENV)/.ready ## the Python environment with pinned test requirements

$(VENV)/.ready: tests/requirements.txt
	@PYTHON="$(PYTHON)" bash .ci/check-tools
	$(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install --quiet --requirement tests/requirements.txt || $(NO_PACKAGES)
	for version in $(OLD_CLIENTS); do \
	  $(BIN)/python -m pip install --quiet --no-deps --upgrade --target "$(VENV)/clients/kafka-python-$$version" \
	    "kafka-python==$$version"; \
	done
	touch $@

.PHONY: wheel
wheel: venv crates ## the optimized wheel, as pip builds it, into target/wheels
	rm -rf $(WHEELS)
	$(BIN)/maturin build --locked --quiet --interpreter $(BIN)/python --out $(WHEELS) \
	  $(WITHOUT_WARNING)

.PHONY: release
release: ## wheels and the source archive into dist/, as far as this machine can; RELEASE="sdist manylinux-x86_64"
	@PYTHON="$(PYTHON)" bash .ci/release $(RELEASE)

.PHONY: server
server: venv ## the server as one static program, target/server/chronik-server; SERVER_TARGET=aarch64
	$(BIN)/python -m pip install --quiet cargo-zigbuild==0.24.1 ziglang==0.17.1 || $(NO_PACKAGES)
	PATH="$(CURDIR)/$(BIN):$$PATH" packaging/build-server $(SERVER_TARGET)

.PHONY: install
install: wheel ## install the release wheel into .venv
	$(BIN)/python -m pip install --quiet --no-deps --force-reinstall $(WHEELS)/*.whl

.PHONY: fmt
fmt: venv ## format all sources
	$(CARGO) fmt --all
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix --quiet .
	@bash .ci/lint-web --write

.PHONY: fmt-check
fmt-check: venv
	$(CARGO) fmt --all --check
	$(BIN)/ruff format --check --quiet .

.PHONY: lint
lint: lint-python lint-web ## clippy, ruff, mypy, Biome and tsc, warnings are errors
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings

.PHONY: lint-python
lint-python: venv
	$(BIN)/ruff check --quiet .
	$(BIN)/mypy

.PHONY: lint-web
lint-web: ## format, lints and types of JavaScript and CSS, where npm is installed
	@bash .ci/lint-web

.PHONY: stubs
stubs: ## the type stub of the extension against the installed module
	$(BIN)/python -m mypy.stubtest chronik._chronik --mypy-config-file pyproject.toml --ignore-disjoint-bases

# Clippy runs as the compiler, so that linting needs no build of its own.
LINTING_CARGO := RUSTC_WORKSPACE_WRAPPER="$(CURDIR)/.ci/clippy-rustc" $(CARGO)

.PHONY: build
build: crates ## compile and lint all crates, their tests and the extension module, with debug assertions
	$(LINTING_CARGO) build --locked --quiet --profile test --workspace --lib --bins --tests --examples

.PHONY: develop
develop: venv build ## install that build into .venv; changes to python/ take effect without reinstalling
	$(BIN)/python packaging/develop.py "$${CARGO_TARGET_DIR:-target}/debug"

.PHONY: test-rust
test-rust: ## the Rust tests, with a few simulator seeds and the kept regressions
	$(LINTING_CARGO) test --locked --quiet --workspace

.PHONY: test-rust-long
test-rust-long: ## the Rust tests that repeat a scenario many times
	$(LINTING_CARGO) test --locked --quiet --workspace -- --ignored

.PHONY: clients
clients: venv ## the programs of clients in other languages, each where its language is installed
	$(BIN)/python -m tests.clients.builds

PYTEST := $(BIN)/python -m pytest -n $(PYTEST_WORKERS) $(if $(STRICT_SKIPS),--strict-skips)

.PHONY: test-python
test-python: ## the Python tests that are not marked as extended, against the installed package
	$(PYTEST) -m "not extended" $(PYTEST_ARGS)

.PHONY: test-python-all
test-python-all: ## all Python tests, against the installed package
	$(PYTEST) $(PYTEST_ARGS)

.PHONY: clean
clean: ## remove what was made
	rm -rf $(VENV) target python/chronik/*.so
