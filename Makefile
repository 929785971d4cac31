# Builds, checks and measures chronik. `make help` lists the targets; CONTRIBUTING.md explains them.
#
# All output stays in this folder: .venv (Python) and target (Rust). `make demo` and `make test` need a C compiler, Rust
# and Python 3.15 or newer, and no root access.

SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

PYTHON ?= python3
PYTEST_WORKERS ?= 4
VENV := .venv
BIN := $(VENV)/bin
CARGO := cargo
WHEELS := target/wheels

export PIP_DISABLE_PIP_VERSION_CHECK := 1

# Old kafka-python versions, which test the broker's compatibility with older protocol versions. Tests run them in
# subprocesses, because an environment can hold only one version.
OLD_CLIENTS := 2.0.2 2.2.21

.PHONY: help
help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 18

# pip and cargo fail with long output. These messages add a last line that names the step, which can fail for many causes.
PIP_FAILED := { echo "error: pip could not download or build a package; its output above gives the cause. To use a mirror of PyPI, export PIP_INDEX_URL." >&2; exit 1; }
FETCH_FAILED := { echo "error: cargo could not fetch the crates; its output above gives the cause. To use a mirror of crates.io, name it in ~/.cargo/config.toml." >&2; exit 1; }
HOST_TARGET = $(shell rustc -vV | sed -n 's/^host: //p')

# Hides maturin's harmless warning about the package's custom build backend.
WITHOUT_WARNING := 2> >(grep --line-buffered -v 'build-backend' >&2)

# All unoptimized builds use the same compiler, profile and features, so that none of them repeats the work of another.
# tests/suite/test_builds.py checks that.
LINTING_CARGO := RUSTC_WORKSPACE_WRAPPER="$(CURDIR)/.ci/clippy-rustc" $(CARGO)
# Unlike `-D warnings`, this compiles nothing again, and also covers the warnings of crates that are already compiled.
DENY_WARNINGS := CARGO_BUILD_WARNINGS=deny
TEST_FEATURES := --features chronik-wire/testing,chronik-node/testing
# Selecting the extension module gives every third-party crate the features that it has in the product.
PRODUCT := -p chronik-py $(TEST_FEATURES)
# The model checker is always built separately, because stateright would enable a feature of serde for the product too.
WITHOUT_MODEL := --workspace --exclude chronik-model
FIRST_TIER := $(WITHOUT_MODEL) --exclude chronik-fuzz $(TEST_FEATURES)

BUILD_EXTENSION := $(LINTING_CARGO) build --locked --profile test $(PRODUCT)
BUILD_ALL := $(LINTING_CARGO) build --locked --profile test $(FIRST_TIER) --lib --bins --tests
QUICK_TEST := PROPTEST_CASES="$${PROPTEST_CASES:-16}" $(LINTING_CARGO) test --locked

# The demo has its own small environment.
DEMO := target/demo-venv

.PHONY: demo
demo: check-tools $(DEMO)/.ready crates ## build without optimization, read from a lagging follower, and prepare an environment for a first test
	@echo "building chronik without optimization; the first build takes about 4 minutes on two cores ..."
	@$(BUILD_EXTENSION)
	@$(DEMO)/bin/python packaging/develop.py "$${CARGO_TARGET_DIR:-target}/debug"
	@$(DEMO)/bin/python -m chronik demo
	@echo
	@echo "This build is not optimized. For servers, large suites and measurements, use \`pip install .\` instead."
	@echo "To run the README's program and tests with this build, activate its environment:"
	@echo "    source $(DEMO)/bin/activate"
	@echo "    pytest examples/test_read_your_writes.py"

$(DEMO)/.ready: tests/requirements.txt Makefile
	@$(PYTHON) -m venv $(DEMO)
	@$(DEMO)/bin/python -m pip install --quiet --no-compile --constraint $< maturin pytest kafka-python crc32c python-dotenv \
	  || $(PIP_FAILED)
	@touch $@

# With STRICT_SKIPS=1, as in CI, a check fails instead of being skipped when a program that it needs is missing.
export STRICT_SKIPS ?=

TEST_STAGES := venv fmt-check lint-python lint-web build develop stubs test-rust test-python
EXTENDED_STAGES := builds-and-tools

.PHONY: test
test: check-tools ## run format, lint and type checks, the Rust tests, and the Python tests with Python clients
	@bash .ci/stages $@ $(TEST_STAGES)

.PHONY: test-all
test-all: check-tools ## run make test, make test-extended and make test-long, with all Python tests against the optimized wheel
	@bash .ci/stages $@ $(TEST_STAGES) $(EXTENDED_STAGES) test-python-all

.PHONY: test-extended
test-extended: check-tools ## test the Rust development tools, and run the extended Python tests against the optimized wheel
	@bash .ci/stages $@ $(EXTENDED_STAGES) test-python-extended

.PHONY: test-long
test-long: install ## run the Python tests that take minutes each: the heap, installs from source, and small runs of the long tools
	$(PYTEST) -m "extended(long=True)" $(PYTEST_ARGS)

# These three targets check other platforms on x86-64 Linux. They install their tools, some of them with apt-get.
.PHONY: test-windows
test-windows: ## lint for Windows, build the wheel and test it under Wine; PYTEST_ARGS=tests/cli selects tests
	bash .ci/cross/windows lint
	bash .ci/cross/windows build
	bash .ci/cross/windows test-storage
	bash .ci/cross/windows test $(PYTEST_ARGS)

.PHONY: test-arm
test-arm: ## build the aarch64 wheel, and run the examples and the fault tests under QEMU
	bash .ci/cross/arm build
	bash .ci/cross/arm test $(PYTEST_ARGS)

.PHONY: check-macos
check-macos: ## type-check and lint for macOS
	bash .ci/cross/macos

.PHONY: bench
bench: install ## measure the manual's benchmark tables with the optimized wheel; BENCH_ARGS="startup --rounds 3 --write"
	$(BIN)/python -m tests.tools.bench $(BENCH_ARGS)

# The `sim` profile is nearly as fast as a release build, keeps debug assertions and compiles much faster.
SIM := $(CARGO) run --locked --quiet --profile sim -p chronik-sim --features mimalloc
SIM_MINUTES ?= 20
# Each commit has seeds of its own. A source archive has no commit, and uses the time.
SIM_FROM ?= $(shell commit=$$(git rev-parse --short=10 HEAD 2>/dev/null) && echo $$((16#$$commit)) || date +%s)

.PHONY: sim
sim: check-tools ## simulate clusters with fresh seeds on all cores; SIM_MINUTES=20, SIM_FROM=7, SIM_ARGS="--mode swarm"
	$(SIM) -- meta --seeds 20 --from $(SIM_FROM)
	$(SIM) -- run --regressions rust/dev/sim/regressions --coverage 1 --minutes $(SIM_MINUTES) --from $(SIM_FROM) $(SIM_ARGS)

.PHONY: sim-replay
sim-replay: check-tools ## run one schedule and print its events; REPLAY_ARGS="--seed 17 --operations"
	$(SIM) -- replay $(REPLAY_ARGS)

.PHONY: mutants
mutants: check-tools ## check that every mutant (injected bug) is detected and that the unmodified broker passes
	$(CARGO) test --locked --quiet --target-dir target/mutants -p chronik-log -p chronik-replica -p chronik-coordinator \
	  -p chronik-broker --features chronik-log/mutants,chronik-replica/mutants,chronik-coordinator/mutants,chronik-broker/mutants \
	  scenarios_kill_their_mutants
	$(CARGO) test --locked --quiet --profile sim --target-dir target/mutants -p chronik-sim --features mutants \
	  --test slice scenarios_kill_their_mutants
	$(SIM) --features mutants --target-dir target/mutants -- mutants $(MUTANTS_ARGS)

.PHONY: model
model: check-tools ## check the read gate protocol exhaustively, and its mutants; MODEL_ARGS="restarts --traces"
	$(CARGO) run --locked --quiet --profile sim -p chronik-model --features mutants --target-dir target/mutants -- $(MODEL_ARGS)

.PHONY: fuzz
fuzz: check-tools ## run each fuzz target for FUZZ_SECONDS (default 25); FUZZ_ARGS selects targets
	@bash .ci/fuzz

.PHONY: chaos
chaos: install ## inject faults into clusters with real clients, for about 20 minutes; CHAOS_ARGS="--mode pinned --runs 1 --seconds 30 --seed 7"
	$(BIN)/python -m tests.tools.chaos $(CHAOS_ARGS)

.PHONY: soak
soak: install ## age three server processes with careless clients, under a memory limit; SOAK_ARGS="--only many-keys --size 2"
	$(BIN)/python -m tests.tools.soak $(SOAK_ARGS)

.PHONY: upgrade-test
upgrade-test: install ## test upgrades from earlier releases and a rollback under load; UPGRADE_ARGS="--only 0.8"
	$(BIN)/python -m tests.tools.upgrade $(UPGRADE_ARGS)

.PHONY: migration-test
migration-test: install ## follow the migration guide from Apache Kafka to chronik and back, with MirrorMaker 2
	$(BIN)/python -m tests.tools.migration

.PHONY: deploy-test
deploy-test: server develop ## run the systemd unit, the image, the Compose file and the Helm chart, as root; PYTEST_ARGS="-k systemd"
	$(BIN)/python -m pytest --override-ini testpaths=tests/deploy $(PYTEST_ARGS)

.PHONY: compat
compat: install clients ## test every client library, three upstream test suites, Debezium, Flink and Spark; COMPAT_ARGS="--only flink"
	$(BIN)/python -m tests.tools.compat $(COMPAT_ARGS)

.PHONY: kafka-tests
kafka-tests: install ## run Apache Kafka's own integration tests against chronik-server; KAFKA_TESTS_ARGS="--only producers --jobs 4"
	$(BIN)/python -m tests.tools.kafka_tests $(KAFKA_TESTS_ARGS)

.PHONY: parity
parity: install ## compare the responses of Apache Kafka and chronik to the same requests; PARITY_ARGS="--only produce --recorded"
	$(BIN)/python -m tests.tools.parity $(PARITY_ARGS)
	$(CARGO) test --locked --quiet -p chronik-security --test parity

.PHONY: avro-reference
avro-reference: venv ## record the results of Java's Avro library and fastavro again, and compare; AVRO_ARGS="--seed 7"
	$(BIN)/python -m tests.tools.avro_reference $(AVRO_ARGS)
	$(CARGO) test --locked --quiet -p chronik-schema --test integration avro_recorded

DOCS_VENV := target/docs-venv

.PHONY: docs
docs: $(DOCS_VENV)/.ready ## build the manual as a searchable site in target/site
	NO_MKDOCS_2_WARNING=1 $(DOCS_VENV)/bin/mkdocs build --strict

$(DOCS_VENV)/.ready: tests/tools/manual/requirements.txt
	$(PYTHON) -m venv $(DOCS_VENV)
	$(DOCS_VENV)/bin/python -m pip install --quiet --no-compile --requirement $< || $(PIP_FAILED)
	touch $@

.PHONY: crates
crates: ## download the Rust dependencies
	@$(CARGO) fetch --locked --quiet --target $(HOST_TARGET) || $(FETCH_FAILED)

.PHONY: check-tools
check-tools: ## report missing build tools
	@PYTHON="$(PYTHON)" bash .ci/check-tools

.PHONY: venv
venv: $(VENV)/.ready ## create the Python environment with the pinned test requirements

# Python compiles a module when it is first imported, and the tests import few of those that pip installs.
$(VENV)/.ready: tests/requirements.txt
	@PYTHON="$(PYTHON)" bash .ci/check-tools
	$(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install --quiet --no-compile --requirement tests/requirements.txt || $(PIP_FAILED)
	for version in $(OLD_CLIENTS); do \
	  $(BIN)/python -m pip install --quiet --no-compile --no-deps --upgrade --target "$(VENV)/clients/kafka-python-$$version" \
	    "kafka-python==$$version"; \
	done
	touch $@

.PHONY: wheel
wheel: venv crates ## build the optimized wheel into target/wheels, as pip would
	rm -rf $(WHEELS)
	$(BIN)/maturin build --locked --quiet --interpreter $(BIN)/python --out $(WHEELS) \
	  $(WITHOUT_WARNING)

.PHONY: release
release: ## build the source archive, wheels and static servers that this machine supports into dist/; RELEASE="sdist manylinux-x86_64"
	@PYTHON="$(PYTHON)" bash .ci/release $(RELEASE)

CHECK_PACKAGE := PATH="$$PATH:$(CURDIR)/$(BIN)" INSTALLERS="pip uv" bash .ci/check-package
GIT_URL := "git+file://$(CURDIR)"
QUICK_INSTALL := INSTALL_OPTIONS="--config-settings=build-args=--profile=quick"

.PHONY: check-install
check-install: venv $(if $(PACKAGES),,wheel check-quick-install) ## run the README's tests from the wheel and from a git URL, with pip and with uv; PACKAGES="dist/*.whl"
	for package in $(or $(PACKAGES),$(WHEELS)/*.whl $(GIT_URL)); do $(CHECK_PACKAGE) "$$package" $(PYTHON) || exit; done

.PHONY: check-quick-install
check-quick-install: venv ## the same for the unoptimized install from a git URL
	$(QUICK_INSTALL) $(CHECK_PACKAGE) $(GIT_URL) $(PYTHON)

.PHONY: server
server: venv ## build the static binary target/server/chronik-server; SERVER_TARGET=aarch64
	$(BIN)/python -m pip install --quiet cargo-zigbuild==0.25.1 ziglang==0.17.1 || $(PIP_FAILED)
	PATH="$(CURDIR)/$(BIN):$$PATH" packaging/build-server $(SERVER_TARGET)

LICENSE_TOOLS := target/license-tools

.PHONY: notices
notices: ## generate THIRD-PARTY-NOTICES again, after a change to the dependencies in Cargo.lock
	$(CARGO) install --locked --quiet --debug --root $(LICENSE_TOOLS) cargo-bundle-licenses@5.0.0
	PATH="$(CURDIR)/$(LICENSE_TOOLS)/bin:$$PATH" $(PYTHON) packaging/third_party_notices.py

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
lint: lint-python lint-web ## run clippy, ruff, mypy, Biome and tsc, with warnings as errors
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings

.PHONY: lint-python
lint-python: venv
	$(BIN)/ruff check --quiet .
	$(BIN)/mypy

.PHONY: lint-web
lint-web: ## check the format, lints and types of JavaScript and CSS; skipped without npm
	@bash .ci/lint-web

.PHONY: stubs
stubs: ## check the extension's type stub against the installed module
	$(BIN)/python -m mypy.stubtest chronik._chronik --mypy-config-file pyproject.toml --ignore-disjoint-bases

.PHONY: build
build: crates ## compile and lint the product, the simulator, their tests and the extension module, with debug assertions
	@$(CARGO) clippy --version >/dev/null
	$(DENY_WARNINGS) $(BUILD_ALL)

.PHONY: develop
develop: venv crates ## compile only the extension module and install it into .venv; changes to python/ need no reinstall
	$(BUILD_EXTENSION)
	$(BIN)/python packaging/develop.py "$${CARGO_TARGET_DIR:-target}/debug"

.PHONY: test-crate
test-crate: crates ## run the Rust tests of one crate; CRATE=broker FILTER=follower_reads, and TEST=integration for one binary
	$(if $(CRATE),,$(error name a crate, for example: make test-crate CRATE=broker))
	$(QUICK_TEST) $(PRODUCT) -p chronik-$(CRATE) $(if $(TEST),--test $(TEST),--tests) -- $(FILTER)

.PHONY: test-rust
test-rust: ## run the quick Rust tests, with a few cases of each property test
	$(QUICK_TEST) $(FIRST_TIER) -- --quiet

# The simulator and the random scenarios gain more from optimization than it costs.
OPTIMIZED_TEST := CARGO_PROFILE_TEST_OPT_LEVEL=1 $(LINTING_CARGO) test --locked

# Compares the validation of JSON Schema with that of the jsonschema crate.
SCHEMA_REFERENCE := -p chronik-schema --features reference --lib reference

test-and-lint = $(DENY_WARNINGS) $(LINTING_CARGO) test --locked $(1) -- --quiet

.PHONY: test-rust-tools
test-rust-tools: crates ## run the unit tests with all their cases, and test the fuzz targets and a small model
	$(call test-and-lint,$(WITHOUT_MODEL) --lib --examples --test targets --test program)
	$(call test-and-lint,$(SCHEMA_REFERENCE))
	$(call test-and-lint,$(PRODUCT) -p chronik-model)

.PHONY: test-rust-long
test-rust-long: crates ## run all Rust tests at full size, with the simulator's regressions
	$(OPTIMIZED_TEST) $(WITHOUT_MODEL) -- --quiet --include-ignored
	$(OPTIMIZED_TEST) $(SCHEMA_REFERENCE) -- --quiet --include-ignored

# Alone, each of these leaves cores idle while it downloads, or waits for one large crate or one long test.
.PHONY: builds-and-tools
builds-and-tools:
	$(MAKE) -j docs install clients test-rust-tools

.PHONY: clients
clients: venv ## build the test clients in other languages, for each toolchain that is installed
	$(BIN)/python -m tests.clients.builds

# Many container images set this variable. The tests start hundreds of interpreters, and without a bytecode cache each
# of them would compile the package and pytest's plugins again.
unexport PYTHONDONTWRITEBYTECODE

PYTEST := $(BIN)/python -m pytest -n $(PYTEST_WORKERS) --dist worksteal $(if $(STRICT_SKIPS),--strict-skips)

.PHONY: test-python
test-python: ## run the Python tests that are not marked as extended, against the installed package
	$(PYTEST) -m "not extended" $(PYTEST_ARGS)

.PHONY: test-python-extended
test-python-extended: ## run the Python tests that are marked as extended but not as long, against the installed package
	$(PYTEST) -m "extended and not extended(long=True)" $(PYTEST_ARGS)

.PHONY: test-python-all
test-python-all: ## run all Python tests against the installed package
	$(PYTEST) $(PYTEST_ARGS)

.PHONY: clean
clean: ## remove the virtual environment and all build output
	rm -rf $(VENV) target python/chronik/*.so
