# Builds, runs, checks and tests Thalweg. `make help` lists the targets.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Build outputs and downloads stay outside the checkout, so that the next clone on this machine starts warm.
# THALWEG_CACHE moves the whole cache, CARGO_TARGET_DIR only the build outputs.
THALWEG_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/thalweg
CARGO_TARGET_DIR ?= $(if $(filter Linux,$(shell uname)),$(THALWEG_CACHE),$(CURDIR))/target
override CARGO_TARGET_DIR := $(abspath $(CARGO_TARGET_DIR))
export THALWEG_CACHE CARGO_TARGET_DIR

# Checkouts can share a target folder only through this script. It reserves the folder until make ends.
RUN_CARGO := "$(CURDIR)/integration/make/cargo.sh"
ifndef THALWEG_MAKE_PID
export THALWEG_MAKE_PID := $(shell echo $$PPID)
endif

# `dev` shares its build with `make test`. Some targets choose another profile
# (docs/internals/decisions/0026), and PROFILE=... on the command line overrides all.
PROFILE ?= dev
PROFILE_DIR = $(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
THALWEG = $(CARGO_TARGET_DIR)/$(PROFILE_DIR)/thalweg
BENCH = $(CARGO_TARGET_DIR)/$(PROFILE_DIR)/bench

# CPU=x86-64 builds for all such processors, and CPU=x86-64-v3 for those with AVX2. CPU=both puts the first
# build inside the second (docs/internals/decisions/0042).
HAS_AVX2 := $(shell grep -qsw avx2 /proc/cpuinfo && echo yes)
CPU ?= $(if $(HAS_AVX2),$(CPU_OF_$(PROFILE)))
CPU_OF_profiling := x86-64-v3
CPU_OF_release := both
CPU_OF_dist := both
IS_BOTH = $(filter both,$(CPU))
FALLBACK = $(abspath $(THALWEG))-x86-64.zst
target_cpu = RUSTFLAGS="$${RUSTFLAGS:+$$RUSTFLAGS }-C target-cpu=$(1)"
FOR_CPU = $(if $(IS_BOTH),THALWEG_FALLBACK="$(FALLBACK)" $(call target_cpu,x86-64-v3),$(if $(CPU),$(call target_cpu,$(CPU))))

# `--workspace` everywhere: one set of features, hence one build of each dependency.
CARGO_FLAGS := --workspace --locked

.PHONY: help
help: ## Lists the targets.
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | sort | expand -t 20

## ---- Using it

.PHONY: fallback
fallback:
	@$(if $(IS_BOTH),deploy/standalone/fallback.sh $(PROFILE) "$(THALWEG)" "$(FALLBACK)")

.PHONY: build
build: fallback ## Builds the thalweg binary (PROFILE=quick|dev|profiling|release).
	@echo "Building $(THALWEG) (profile $(PROFILE); the first build takes minutes, the next ones seconds)" >&2
	$(FOR_CPU) $(RUN_CARGO) build $(CARGO_FLAGS) --profile $(PROFILE) --bin thalweg

install: PROFILE = release

.PHONY: install
install: fallback ## Builds the optimised binary and installs it into ~/.cargo/bin (CPU=x86-64-v3 takes half the time).
	$(FOR_CPU) $(RUN_CARGO) install --locked --path cli

DIST ?= $(THALWEG_CACHE)/dist
PACKAGE = deploy/standalone/package.sh "$(THALWEG)" "$(DIST)"

dist: PROFILE = release

.PHONY: dist
dist: build ## Builds a tarball and a Debian package into DIST=FOLDER (COMPRESSION=1 is fastest).
	integration/services/require.sh strip
	@$(PACKAGE) $(COMPRESSION)

run run-cluster run-yarn run-mesos run-kubernetes run-stream sql: PROFILE = quick

.PHONY: run
run: build ## Builds, makes sample data, runs the example ETL script in this process and shows what it wrote.
	@examples/run.sh "$(THALWEG)"

.PHONY: run-cluster
run-cluster: build ## Starts three JobManagers and two workers, and kills the leader under a running job.
	@examples/quorum.sh "$(THALWEG)"

.PHONY: run-yarn
run-yarn: build ## Starts a real Hadoop, runs the example ETL script as a YARN application and shows its output in HDFS.
	@examples/yarn.sh "$(THALWEG)"

.PHONY: run-mesos
run-mesos: build ## Starts a Mesos test master, runs the example ETL script as an application there and shows its output.
	$(FOR_CPU) $(RUN_CARGO) build $(CARGO_FLAGS) --profile $(PROFILE) --bin mesos-master
	@examples/mesos.sh "$(THALWEG)" "$(dir $(THALWEG))mesos-master"

.PHONY: run-kubernetes
run-kubernetes: build ## Starts a real Kubernetes (as root), runs the example ETL script on it, and a stream as a ThalwegJob.
	@examples/kubernetes.sh "$(THALWEG)"

.PHONY: run-stream
run-stream: build ## Counts auction bids per second until Ctrl-C.
	@"$(THALWEG)" sql -f examples/stream.sql

.PHONY: sql
sql: build ## Opens the interactive SQL shell.
	@"$(THALWEG)" sql

IMAGE ?= localhost/thalweg:$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
ARCHIVE ?= $(THALWEG_CACHE)/thalweg-image.tar

.PHONY: image
image: PROFILE = release
image: build ## Writes the container image as an OCI archive, without Docker or root (IMAGE=NAME:TAG ARCHIVE=FILE).
	integration/services/require.sh strip openssl
	deploy/kubernetes/image/build.sh "$(THALWEG)" "$(IMAGE)" "$(ARCHIVE)"
	@echo "Wrote $(IMAGE) to $(ARCHIVE)"

## ---- Changing it

.PHONY: manifests
manifests: ## Regenerates the plain Kubernetes manifests from the Helm chart.
	PATH="$$(integration/services/kubernetes/fetch.sh)/bin:$$PATH" deploy/kubernetes/render.sh deploy/kubernetes/manifests

.PHONY: fmt
fmt: ## Formats the code.
	cargo fmt --all

.PHONY: protos
protos: ## Regenerates the checked-in Rust code of Hadoop's messages from the .proto files.
	integration/services/require.sh protoc
	cargo run --locked --manifest-path integration/protos/Cargo.toml --target-dir "$(THALWEG_CACHE)/target-protos"

.PHONY: lint
lint: ## Checks format, lints and documentation, warnings denied.
	cargo fmt --all -- --check
	cd integration/fuzz && cargo fmt --all -- --check
	$(RUN_CARGO) clippy $(CARGO_FLAGS) --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings --force-warn missing_docs" \
	  $(RUN_CARGO) doc $(CARGO_FLAGS) --no-deps --message-format short 2>&1 | awk -f .ci/missing-docs.awk

PYTHON_TOOLS := $(THALWEG_CACHE)/python-tools

.PHONY: python-tools
python-tools:
	integration/services/require.sh python3
	test -x "$(PYTHON_TOOLS)/bin/pip" || python3 -m venv "$(PYTHON_TOOLS)"
	"$(PYTHON_TOOLS)/bin/pip" install --quiet --disable-pip-version-check -r integration/requirements.txt

.PHONY: lint-python
lint-python: python-tools ## Checks format, lints and types of the Python scripts.
	"$(PYTHON_TOOLS)/bin/ruff" format --no-cache --check integration deploy/airflow
	"$(PYTHON_TOOLS)/bin/ruff" check --no-cache integration deploy/airflow
	"$(PYTHON_TOOLS)/bin/mypy" --strict --cache-dir "$(PYTHON_TOOLS)/cache" integration/{bench,nexmark,oracle,services/alerts}

.PHONY: lint-deploy
lint-deploy: ## Checks the systemd units, and the scripts of the packages and the clouds.
	integration/services/require.sh shellcheck systemd-analyze
	shellcheck $$(find deploy/standalone deploy/clouds integration/dist -name '*.sh' -o -name 'p*inst' -o -name 'p*rm')
	integration/dist/units.sh

.PHONY: lint-clouds
lint-clouds: ## Checks the Terraform modules against the real providers, offline (needs micromamba).
	integration/dist/clouds.sh

.PHONY: deny
deny: ## Checks licences, sources and advisories of all dependencies (installs cargo-deny if it is missing).
	command -v cargo-deny >/dev/null || cargo install --locked --target-dir "$(THALWEG_CACHE)/tools" cargo-deny
	cargo deny check

## ---- Testing it

COMPARE = "$(PYTHON_TOOLS)/bin/python" integration/oracle/compare.py "$(THALWEG)"
SEARCH = "$(PYTHON_TOOLS)/bin/python" integration/oracle/search.py "$(THALWEG)"
TPCDS = "$(PYTHON_TOOLS)/bin/python" -B integration/bench/tpcds_test.py "$(THALWEG)"
RESTORE_TEST := $(RUN_CARGO) test $(CARGO_FLAGS) --quiet --test integration sql::streams_stopped_at_random_barriers

.PHONY: test
test: services lint lint-sim lint-python lint-airflow lint-deploy ## Runs everything that CI runs (see docs/internals/testing.md).
	$(RUN_CARGO) test $(CARGO_FLAGS)
	integration/dist/quick.sh "$(CARGO_TARGET_DIR)/debug/thalweg"
	integration/dist/old_cpu.sh
	integration/make/cargo_test.sh
	$(COMPARE) --stored
	"$(PYTHON_TOOLS)/bin/python" integration/oracle/summaries.py "$(THALWEG)"
	$(TPCDS)
	$(SEARCH) --restore $(RESTORE_TEST)
	@# The release check mostly waits for throttled streams, so the simulation runs beside it.
	trap wait EXIT; integration/released/check.sh "$(CARGO_TARGET_DIR)/debug/thalweg" & \
	  cd integration/sim; $(RUN_CARGO) test --target-dir "$(SIM_TARGET_DIR)" --locked; wait $$!
	$(MAKE) --no-print-directory fuzz TIME=5

.PHONY: test-manual
test-manual: services ## Runs the examples of the README and docs/ as they are written (PAGES="yarn.md joins.md").
	THALWEG_MANUAL_PAGES="$(PAGES)" $(RUN_CARGO) test $(CARGO_FLAGS) --test integration manual:: -- --nocapture

.PHONY: test-flink
test-flink: build python-tools ## Compares SQL tests, examples and generated queries with a real Flink (ARGS=--help).
	$(COMPARE) $(ARGS)

.PHONY: test-tpcds
test-tpcds: build python-tools ## Compares the answers to all TPC-DS queries with DuckDB's (ARGS=--help).
	$(TPCDS) $(ARGS)

.PHONY: test-generated
test-generated: build python-tools ## Checks generated queries for TIME=3600 seconds (SEED=... repeats a run).
	$(SEARCH) --seed $(or $(SEED),$$(date +%s)) --time $(or $(TIME),3600) --restore $(RESTORE_TEST)

AIRFLOW := $(THALWEG_CACHE)/airflow

.PHONY: lint-airflow
lint-airflow: ## Type-checks the Airflow provider against Airflow from PyPI.
	integration/services/require.sh python3
	test -x "$(AIRFLOW)/bin/pip" || python3 -m venv "$(AIRFLOW)"
	"$(AIRFLOW)/bin/pip" install --quiet --disable-pip-version-check --no-deps --no-compile \
	  -r deploy/airflow/tests/requirements.txt -e deploy/airflow
	cd deploy/airflow && "$(AIRFLOW)/bin/mypy" --cache-dir "$(AIRFLOW)/cache" thalweg_provider examples tests

.PHONY: test-airflow
test-airflow: export THALWEG := $(THALWEG)
test-airflow: export AIRFLOW_HOME := $(AIRFLOW)/home
test-airflow: build lint-airflow ## Tests the Airflow provider in a real Airflow (ARGS="-k hook").
	integration/services/require.sh openssl
	cd deploy/airflow && "$(AIRFLOW)/bin/pytest" -p no:cacheprovider $(ARGS)

.PHONY: test-dist
test-dist: DIST = $(THALWEG_CACHE)/test-dist
test-dist: build ## Installs the tarball and the package on a minimal Debian, and runs jobs under systemd (as root).
	integration/services/require.sh strip
	files=$$($(PACKAGE) 1); integration/dist/bare.sh $$files

.PHONY: test-old-cpu
test-old-cpu: PROFILE = release
test-old-cpu: CPU = both
test-old-cpu: build ## Runs a query with the optimised binary on an emulated processor without AVX2, and on one with it.
	integration/dist/old_cpu.sh "$(THALWEG)"

AARCH64 := aarch64-unknown-linux-gnu

.PHONY: test-aarch64
test-aarch64: peers ## Cross-compiles for aarch64 on Debian, and runs the example and TPC-H in QEMU.
	integration/services/require.sh aarch64-linux-gnu-gcc
	rustup target add $(AARCH64)
	CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
	  $(RUN_CARGO) build $(CARGO_FLAGS) --profile quick --target $(AARCH64) --bin thalweg
	integration/dist/aarch64.sh "$(CARGO_TARGET_DIR)/$(AARCH64)/quick/thalweg" "$(PEERS)/bin/python"

.PHONY: test-released
test-released: build ## Checks that this build keeps the interfaces and stored formats of every release.
	integration/released/check.sh "$(THALWEG)"

# The simulation is a workspace of its own: other flags (integration/sim/.cargo/config.toml), no DataFusion.
SIM_TARGET_DIR := $(CARGO_TARGET_DIR)-sim

.PHONY: lint-sim
lint-sim: ## Checks format and lints of the simulation.
	cd integration/sim && cargo fmt --all -- --check
	cd integration/sim && $(RUN_CARGO) clippy --target-dir "$(SIM_TARGET_DIR)" --locked --all-targets -- -D warnings

.PHONY: sim
sim: ## Runs the simulation for SEEDS=2000 (or FROM..TO); ARGS=--trace prints every event.
	cd integration/sim && $(RUN_CARGO) run --target-dir "$(SIM_TARGET_DIR)" --locked -- $(or $(SEEDS),2000) $(ARGS)

.PHONY: sim-schedules
sim-schedules: ## Simulates two years of 1,000 schedules for SEEDS=200 (or FROM..TO).
	cd integration/sim && $(RUN_CARGO) run --target-dir "$(SIM_TARGET_DIR)" --locked -- --calendar $(or $(SEEDS),200) $(ARGS)

# The fuzz targets are another workspace: built with coverage (integration/fuzz/.cargo/config.toml), no DataFusion.
FUZZ_TARGET_DIR := $(CARGO_TARGET_DIR)-fuzz

.PHONY: lint-fuzz
lint-fuzz: ## Lints the fuzz targets. `make test` only compiles them, which saves three minutes.
	cd integration/fuzz && $(RUN_CARGO) clippy --target-dir "$(FUZZ_TARGET_DIR)" --locked --lib --bins -- -D warnings

.PHONY: fuzz
fuzz: ## Fuzzes the decoders and the SQL parser for TIME=60 seconds each (TARGETS="sql_scripts ...").
	cd integration/fuzz && $(RUN_CARGO) build --target-dir "$(FUZZ_TARGET_DIR)" --locked
	integration/fuzz/run.sh "$(FUZZ_TARGET_DIR)/$$(rustc --print host-tuple)/debug" $(or $(TIME),60) $(TARGETS)

.PHONY: services
services: ## Installs the packages and jars that the test services need.
	integration/services/require.sh c++ java mvn curl jq openssl ss ip pg_ctlcluster strip krb5kdc kadmin.local kinit faketime strace sshd
	integration/services/hadoop/fetch.sh
	integration/services/kafka/fetch.sh
	integration/services/kubernetes/fetch.sh

# Numbers come from optimised builds only.
bench drill test-tpch-long: PROFILE = profiling
bench-%: PROFILE = profiling
drill-%: PROFILE = profiling

.PHONY: bins
bins: fallback
	$(FOR_CPU) $(RUN_CARGO) build $(CARGO_FLAGS) --profile $(PROFILE) --bins

.PHONY: bench
bench: bins peers ## Prints every benchmark, and at the end the goals; JSON goes to the cache folder.
	mkdir -p "$(THALWEG_CACHE)/bench"
	for name in tpch cluster latency startup scheduling nexmark; do $(BENCH) $$name --json "$(THALWEG_CACHE)/bench/$$name.json"; done
	$(FOR_CPU) $(RUN_CARGO) bench $(CARGO_FLAGS) --profile $(PROFILE) --bench exchange
	$(MAKE) --no-print-directory bench-goals PROFILE=$(PROFILE)

PEERS := $(THALWEG_CACHE)/duckdb
PEERS_PYTHON := "$(PEERS)/bin/python" -B
GOALS := etl functions tpch tpch-memory $(if $(NEXMARK),flink) kafka tables state

.PHONY: bench-goals
bench-goals: bins peers ## Runs the benchmarks that have a goal, and prints the goals beside the other engines.
	rm -f "$(THALWEG_CACHE)"/bench/goal-*.json
	for name in $(GOALS); do $(MAKE) --no-print-directory bench-$$name PROFILE=$(PROFILE) ARGS=; done
	$(PEERS_PYTHON) integration/bench/report.py

.PHONY: bench-etl
bench-etl: bins peers ## Copies between CSV, JSON and Parquet, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/etl.py "$(THALWEG)" $(ARGS)

.PHONY: bench-functions
bench-functions: bins peers ## Measures every function and cast, and some operators, beside DuckDB (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/functions.py "$(THALWEG)" $(ARGS)

.PHONY: bench-tpch
bench-tpch: bins peers ## Runs TPC-H at SCALES="1 10", beside DuckDB and Polars (ARGS=--help).
	for scale in $(or $(SCALES),1 10); do $(PEERS_PYTHON) integration/bench/tpch.py "$(THALWEG)" --scale $$scale $(ARGS); done

.PHONY: bench-tpcds
bench-tpcds: bins peers ## Runs TPC-DS at scale factor 1 beside DuckDB, and compares the answers (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/tpcds.py "$(THALWEG)" $(ARGS)

.PHONY: bench-quick
bench-quick: bins peers ## Prints the ratios of TPC-H at scale factor 1 and of the operators, in three minutes.
	$(PEERS_PYTHON) integration/bench/tpch.py "$(THALWEG)"
	$(PEERS_PYTHON) integration/bench/functions.py "$(THALWEG)" --only Operator

.PHONY: bench-tpch-memory
bench-tpch-memory: bins peers ## Runs TPC-H at scale factor 10 in 512 MB, beside DuckDB (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/tpch_memory.py "$(THALWEG)" $(ARGS)

.PHONY: bench-flink
bench-flink: bins peers ## Runs the public Nexmark suite, installed in NEXMARK=FOLDER, beside Flink (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/nexmark.py "$(THALWEG)" --suite "$(NEXMARK)" $(ARGS)

.PHONY: bench-kafka
bench-kafka: bins peers ## Writes JSON to a real Kafka, beside Flink (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/kafka.py "$(THALWEG)" $(ARGS)

.PHONY: bench-tables
bench-tables: bins peers ## Reads one of 30,000 partitions on a real HDFS, and watches 10,000 files (ARGS=--help).
	integration/services/require.sh java mvn curl ss
	$(PEERS_PYTHON) integration/bench/tables.py "$(THALWEG)" $(ARGS)

.PHONY: bench-state
bench-state: bins peers ## Counts 60 million keys in a stream with 1 GB and default settings (ARGS=--help).
	$(PEERS_PYTHON) integration/bench/state.py "$(THALWEG)" $(ARGS)

.PHONY: bench-nexmark
bench-nexmark: bins ## Prints Nexmark's queries (ARGS="--queries q0,q5 --events 3000000 -D execution.checkpointing.interval=1s").
	mkdir -p "$(THALWEG_CACHE)/bench"
	$(BENCH) nexmark --json "$(THALWEG_CACHE)/bench/nexmark.json" $(ARGS)

.PHONY: bench-yarn
bench-yarn: bins ## Measures on a real YARN, beside Flink (PARTS="latency startup scale locality"; the last needs root).
	integration/services/require.sh strip ip
	mkdir -p "$(THALWEG_CACHE)/bench"
	for part in $(or $(PARTS),latency startup scale locality); do \
	  $(BENCH) yarn $$part --json "$(THALWEG_CACHE)/bench/yarn-$$part.json"; \
	done

.PHONY: bench-kubernetes
bench-kubernetes: bins ## Measures an application's first row on a real Kubernetes, beside a bare pod (as root).
	mkdir -p "$(THALWEG_CACHE)/bench"
	$(BENCH) kubernetes --json "$(THALWEG_CACHE)/bench/kubernetes.json"

.PHONY: test-yarn-versions
test-yarn-versions: services ## Runs the YARN tests that need no second cluster on VERSIONS="3.2.4 3.3.6 3.5.0".
	for version in $(or $(VERSIONS),3.2.4 3.3.6 3.5.0); do \
	  THALWEG_HADOOP_VERSION=$$version $(RUN_CARGO) test $(CARGO_FLAGS) --test integration -- \
	    yarn::application yarn::session yarn::bad_input yarn::unmanaged --skip label --skip standby; \
	done

.PHONY: drill-yarn
drill-yarn: bins ## Kills containers and Hadoop daemons under a batch and a stream on YARN (ROUNDS=50, SEED=...).
	integration/services/require.sh strip
	$(BENCH) yarn drill --rounds $(or $(ROUNDS),50) $(if $(SEED),--seed $(SEED))

.PHONY: bench-mesos
bench-mesos: bins ## Starts TASKS=1000 workers on the test master's agents, and measures time and the leader's CPU.
	integration/services/require.sh strip
	mkdir -p "$(THALWEG_CACHE)/bench"
	$(BENCH) mesos scale --tasks $(or $(TASKS),1000) --json "$(THALWEG_CACHE)/bench/mesos-scale.json"

.PHONY: drill-mesos
drill-mesos: bins ## Injects faults of tasks, agents and the test master under a batch and a stream (ROUNDS=20, SEED=...).
	integration/services/require.sh strip
	$(BENCH) mesos drill --rounds $(or $(ROUNDS),20) $(if $(SEED),--seed $(SEED))

.PHONY: drill-kubernetes
drill-kubernetes: bins ## Injects faults of pods and a real Kubernetes under a batch and a stream (as root; ROUNDS=20, SEED=...).
	integration/services/require.sh strip
	$(BENCH) kubernetes-drill --rounds $(or $(ROUNDS),20) $(if $(SEED),--seed $(SEED))

.PHONY: peers duckdb
peers: ## Installs DuckDB and Polars for comparison into the cache folder.
	integration/services/require.sh python3
	test -x "$(PEERS)/bin/pip" || python3 -m venv "$(PEERS)"
	"$(PEERS)/bin/pip" install --quiet --disable-pip-version-check -r integration/bench/requirements.txt
duckdb: peers ## Another name for `peers`.

.PHONY: test-tpch-long
test-tpch-long: bins ## Checks all 22 answers at scale factor 1 at parallelism 1, 2 and 4: embedded, on two workers, pipelined, blocking.
	for threads in 1 2 4; do \
	  for mode in PIPELINED BLOCKING; do \
	    $(BENCH) cluster --rounds 1 --threads $$threads -D execution.batch-shuffle-mode=ALL_EXCHANGES_$$mode; \
	  done; \
	done

.PHONY: drill-quorum
drill-quorum: bins ## Injects 100 random faults into a quorum and its workers over 25 streaming jobs (SEED=... repeats one).
	$(BENCH) quorum --jobs 25 --faults 4 $(if $(SEED),--seed $(SEED))

.PHONY: drill-network
drill-network: bins ## Injects 100 random network partitions, kills, pauses and restarts (as root; SEED=...).
	integration/services/require.sh java mvn curl ip
	$(BENCH) network --faults 100 $(if $(SEED),--seed $(SEED))

.PHONY: bench-schedules
bench-schedules: bins ## Measures the start delay of scheduled runs, and 50,000 schedules with a million past runs.
	$(BENCH) schedules delay
	$(BENCH) schedules delay --waiting 10000
	$(BENCH) schedules scale

.PHONY: drill-schedules
drill-schedules: bins ## Kills leaders under 100 scheduled runs a minute, for 10 minutes (SEED=...).
	$(BENCH) schedules drill $(if $(SEED),--seed $(SEED))

.PHONY: drill-stream
drill-stream: bins ## Kills workers at 60 random moments of 20 streams with checkpoints (SEED=... repeats one).
	$(BENCH) stream-kill --jobs 20 --kills 3 $(if $(SEED),--seed $(SEED))

.PHONY: drill-exactly-once
drill-exactly-once: bins ## Injects 200 random faults into jobs from Kafka to Kafka and files (SEED=...).
	integration/services/require.sh java mvn curl ss
	$(BENCH) exactly-once --faults 200 $(if $(SEED),--seed $(SEED))

.PHONY: drill
drill: bins ## Kills a worker at 20 random moments of running jobs (SEED=... repeats one).
	$(BENCH) kill --scale 1 --kills 20 $(if $(SEED),--seed $(SEED))
