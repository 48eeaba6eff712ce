# Builds, runs, checks and tests Thalweg. `make help` lists the main targets.
SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Build outputs and downloads stay outside the checkout, so that the next clone on this machine starts warm.
# THALWEG_CACHE moves the whole cache, CARGO_TARGET_DIR only the build outputs.
THALWEG_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/thalweg
CARGO_TARGET_DIR ?= $(if $(filter Linux,$(shell uname)),$(THALWEG_CACHE),$(CURDIR))/target
override THALWEG_CACHE := $(abspath $(THALWEG_CACHE))
override CARGO_TARGET_DIR := $(abspath $(CARGO_TARGET_DIR))
export THALWEG_CACHE CARGO_TARGET_DIR

# Checkouts can share a target folder only through this script. It reserves the folder until make ends.
CARGO_SH := integration/make/cargo.sh
ifndef THALWEG_MAKE_PID
export THALWEG_MAKE_PID := $(shell echo $$PPID)
endif

# Fetches missing programs into the cache. With INSTALL_PACKAGES=yes, root gets the system's packages instead.
REQUIRE := integration/services/require.sh
export PATH := $(THALWEG_CACHE)/programs/bin:$(PATH)
export INSTALL_PACKAGES := $(INSTALL_PACKAGES)

# Runs the suites of integration/make/suites.sh.
RUN := integration/make/run.sh
export ARGS

# `dev` is shared by `make run` and `make test`, and `release` by `make install` and the benchmarks.
# PROFILE=... on the command line overrides a target's choice.
PROFILE ?= dev
export PROFILE_DIR = $(if $(filter dev,$(PROFILE)),debug,$(PROFILE))
THALWEG = $(CARGO_TARGET_DIR)/$(PROFILE_DIR)/thalweg

# THALWEG_DEBUG=yes gives our crates backtraces and quick rebuilds, for a longer first build and more disk.
ifdef THALWEG_DEBUG
export CARGO_PROFILE_DEV_INCREMENTAL := true
export CARGO_PROFILE_DEV_DEBUG := line-tables-only
export CARGO_PROFILE_DEV_STRIP := none
endif

# CPU=x86-64 builds for all such processors, and CPU=x86-64-v3 for those with AVX2. CPU=both puts the first
# build inside the second. An optimised build is for this machine unless it is to be shipped.
HAS_AVX2 := $(shell grep -qsw avx2 /proc/cpuinfo && echo yes)
CPU ?= $(if $(and $(HAS_AVX2),$(filter-out dev,$(PROFILE))),$(if $(PORTABLE),both,x86-64-v3))
IS_BOTH = $(filter both,$(CPU))
FALLBACK = $(THALWEG)-x86-64.zst
target_cpu = RUSTFLAGS="$${RUSTFLAGS:+$$RUSTFLAGS }-C target-cpu=$(1)"
FOR_CPU = $(if $(IS_BOTH),THALWEG_FALLBACK="$(FALLBACK)" $(call target_cpu,x86-64-v3),$(if $(CPU),$(call target_cpu,$(CPU))))

# `--workspace` everywhere: one set of features, hence one build of each dependency.
CARGO_FLAGS := --workspace --locked
# FEATURES="cli kafka" builds only these features of the crate `thalweg`. The default is all of them.
# As a member, `thalweg-mongodb` would add aws-lc to rustls even if it is not built.
NO_FEATURES := --no-default-features --exclude thalweg-mongodb
FEATURE_FLAGS = $(if $(FEATURES),$(NO_FEATURES) $(FEATURES:%=--features thalweg/%))

# Two hashes describe a main target, and three one of the others.
MAIN := \#\#
list_targets = grep -hE '^[a-z0-9-]+:[^\#]* $(1) ' $(2) | sed -E 's/:[^\#]* $(1) /\t/' | expand -t 23

.PHONY: help
help:
	@$(call list_targets,$(MAIN),Makefile)
	@printf '\n`make help-more` lists the other targets, and `make help-bench` the benchmarks and drills.\n'

.PHONY: help-more
help-more:
	@$(call list_targets,$(MAIN)#,Makefile)

# ---- Using it

run-cluster run-yarn run-mesos: FEATURES = cli
run-kubernetes: FEATURES = kubernetes
# The features that reuse all libraries of `make run`.
sql tested-binary: FEATURES = $(if $(filter dev,$(PROFILE)),kafka jdbc elasticsearch kubernetes)

.PHONY: run
run: build-local ## Builds, makes sample data, runs the example ETL script in this process and shows what it wrote.
	@examples/run.sh "$(THALWEG)-local"

.PHONY: run-stream
run-stream: build-local ## Counts auction bids per second until Ctrl-C.
	@"$(THALWEG)-local" sql -f examples/stream.sql

.PHONY: run-cluster
run-cluster: build ## Starts three JobManagers and two workers, and kills the leader under a running job.
	@examples/quorum.sh "$(THALWEG)"

.PHONY: run-yarn
run-yarn: build ## Starts a real Hadoop, and runs the example ETL script as a YARN application.
	@examples/yarn.sh "$(THALWEG)"

.PHONY: run-mesos
run-mesos: build ## Starts a Mesos test master, and runs the example ETL script as an application there.
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) $(FEATURE_FLAGS) --profile $(PROFILE) --bin mesos-master
	@examples/mesos.sh "$(THALWEG)" "$(dir $(THALWEG))mesos-master"

.PHONY: run-kubernetes
run-kubernetes: build ## Starts a real Kubernetes (as root), and runs the example ETL script and a stream on it.
	@examples/kubernetes.sh "$(THALWEG)"

.PHONY: sql
sql: build ## Opens the interactive SQL shell.
	@"$(THALWEG)" sql

.PHONY: build
build: fallback ## Builds the thalweg binary (PROFILE=dev|release|dist, FEATURES="cli kafka").
	@echo "Building $(THALWEG) (profile $(PROFILE); the first build takes minutes, the next ones seconds)" >&2
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) $(FEATURE_FLAGS) --profile $(PROFILE) --bin thalweg

# Only `thalweg sql` on files and generators. `make build` and `make test` reuse all of its libraries.
.PHONY: build-local
build-local:
	@echo "Building $(THALWEG)-local (the first build takes minutes, the next ones seconds)" >&2
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) $(NO_FEATURES) --profile $(PROFILE) --bin thalweg-local

.PHONY: fallback
fallback:
	@$(if $(IS_BOTH),deploy/standalone/fallback.sh $(PROFILE) "$(THALWEG)" "$(FALLBACK)")

PREFIX ?= $(or $(CARGO_INSTALL_ROOT),$(CARGO_HOME),$(HOME)/.cargo)
DIST ?= $(THALWEG_CACHE)/dist
# The oldest glibc that `make dist` runs on: that of CentOS 7. GLIBC=host needs no download.
GLIBC ?= $(if $(filter Linux,$(shell uname)),2.17,host)
IMAGE ?= localhost/thalweg:$(shell sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
ARCHIVE ?= $(THALWEG_CACHE)/thalweg-image.tar

install dist wheel image test-old-cpu: PROFILE = release

# As a prerequisite, `build` would run only once for `make install dist`, which need different builds.
BUILD = --no-print-directory build PROFILE=$(PROFILE)

# The copy has no symbols, because YARN ships it to every node. The original keeps them for profilers.
.PHONY: install
install: ## Builds the optimised binary for this machine, and installs it into ~/.cargo/bin (PREFIX=FOLDER).
	@$(MAKE) $(BUILD)
	mkdir -p "$(PREFIX)/bin"
	install -s "$(THALWEG)" "$(PREFIX)/bin/thalweg"

.PHONY: dist
dist: ## Builds a tarball and a Debian package for all processors into DIST=FOLDER (COMPRESSION=1 is fastest).
	$(REQUIRE) strip
	@deploy/standalone/with-glibc.sh $(GLIBC) $(MAKE) $(BUILD) PORTABLE=yes
	@integration/dist/old_glibc.sh $(GLIBC) "$(THALWEG)"
	@deploy/standalone/package.sh "$(THALWEG)" "$(DIST)" $(COMPRESSION)

.PHONY: wheel
wheel: python-tools ## Builds the Python package with the binary for all processors into DIST=FOLDER.
	$(REQUIRE) strip
	@deploy/standalone/with-glibc.sh $(GLIBC) $(MAKE) $(BUILD) PORTABLE=yes
	@integration/dist/old_glibc.sh $(GLIBC) "$(THALWEG)"
	@python/wheel.sh "$(THALWEG_CACHE)/python-tools/bin/python" "$(THALWEG)" "$(DIST)" $(GLIBC)

.PHONY: image
image: ## Writes the container image as an OCI archive, without Docker or root (IMAGE=NAME:TAG ARCHIVE=FILE).
	$(REQUIRE) strip openssl
	@$(MAKE) $(BUILD) PORTABLE=yes
	deploy/kubernetes/image/build.sh "$(THALWEG)" "$(IMAGE)" "$(ARCHIVE)"
	@echo "Wrote $(IMAGE) to $(ARCHIVE)"

# ---- Testing it

.PHONY: test
test: ## Runs the tests that need only Rust and a C compiler (ARGS="--test integration sql::").
	@$(RUN) $(if $(ARGS),tests,test)

.PHONY: lint
lint: ## Runs rustfmt, Clippy, Ruff, mypy, ShellCheck, tsc and ESLint, and installs what is missing into the cache.
	@$(RUN) lint

.PHONY: test-services
test-services: ## Tests against real HDFS, YARN, Kafka, PostgreSQL and more (SUITES="yarn kafka" picks some).
	@$(RUN) $(or $(SUITES),services)

.PHONY: test-all
test-all: ## Runs every lint and suite; some need root. `make suites` lists them.
	@$(RUN) $(or $(SUITES),all)

.PHONY: suites
suites: ### Lists the suites with their tiers, minutes and needs, and whether they have passed with these sources.
	@$(RUN) --list

.PHONY: test-changed
test-changed: ### Runs the heavier suites whose inputs have changed since they passed, as far as they fit in MINUTES=600.
	@$(RUN) --changed $$((60 * $(or $(MINUTES),600))) $$((60 * $(or $(LONGEST),$(MINUTES),600)))

.PHONY: test-engine
test-engine: ### Runs the suites that every change of the engine needs, if it has changed, for at most MINUTES=600.
	@$(RUN) --if-changed $$((60 * $(or $(MINUTES),600))) budget yarn-application drivers sql-matrix

.PHONY: test-budget
test-budget: ### Prints the binary's size and the numbers of crates, and checks their budget (PROFILE=release).
	@$(RUN) budget

.PHONY: test-yarn-application
test-yarn-application: ### Runs one application on a real YARN.
	@$(RUN) yarn-application

.PHONY: test-manual
test-manual: ### Runs the examples of the README and docs/ as they are written (PAGES="yarn.md joins.md").
	@THALWEG_MANUAL_PAGES="$(PAGES)" $(RUN) $(if $(PAGES),--command "" all_drivers services 2 manual --nocapture,manual manual-clusters)

.PHONY: test-released
test-released: ### Checks that this build keeps the interfaces and stored formats of every release.
	@$(RUN) released

.PHONY: test-tpcds
test-tpcds: ### Compares the answers to all TPC-DS queries with DuckDB's (ARGS=--help).
	@$(RUN) tpcds

.PHONY: test-airflow
test-airflow: ### Tests the Airflow provider in a real Airflow (ARGS="-k hook").
	@$(RUN) airflow

.PHONY: test-python
test-python: ### Installs the wheel into a fresh environment, and tests the Python package (ARGS="-k cluster").
	@$(RUN) python

.PHONY: test-lakes
test-lakes: ### Tests Hive, Iceberg and Delta tables against real catalogs and Spark (ARGS="test_hive -k view").
	@$(RUN) lakes

.PHONY: test-web
test-web: ### Drives the web page in Chromium against a quorum (ARGS=--test-name-pattern=SQL).
	@$(RUN) web

.PHONY: test-dist
test-dist: ### Installs the tarball and the package on a minimal Debian, and runs jobs under systemd (as root).
	@$(RUN) dist

.PHONY: test-flink
test-flink: ### Compares SQL tests, examples and generated queries with a real Flink (ARGS=--help).
	@$(RUN) --command "thalweg python-tools" flink "$$ARGS"

.PHONY: test-java
test-java: ### Runs functions in Java, and compares their answers with a real Flink's (ARGS="-k Faults").
	@$(RUN) java

.PHONY: test-generated
test-generated: ### Checks generated queries for TIME=3600 seconds (SEED=... repeats a run).
	@$(RUN) --command "thalweg python-tools" generated --seed $(or $(SEED),$$(date +%s)) --time $(or $(TIME),3600)

.PHONY: test-yarn-versions
test-yarn-versions: ### Runs the YARN tests that need no second cluster on VERSIONS="2.10.2 3.1.1 3.5.0".
	for version in $(or $(VERSIONS),2.10.2 3.1.1 3.5.0); do \
	  THALWEG_HADOOP_VERSION=$$version $(RUN) --command "hadoop jq strip" services 3 \
	    yarn::application yarn::session yarn::bad_input yarn::unmanaged --skip label --skip standby; \
	done

.PHONY: test-old-cpu
test-old-cpu: ### Runs a query with the optimised binary on emulated processors with and without AVX2.
	@$(MAKE) $(BUILD) CPU=both
	integration/dist/old_cpu.sh "$(THALWEG)"

.PHONY: test-new-project
test-new-project: build ### Builds a project of `thalweg new` from the last commit, runs it, and times a rebuild.
	integration/dist/new_project.sh "$(THALWEG)"

AARCH64 := aarch64-unknown-linux-gnu

.PHONY: test-aarch64
test-aarch64: peers ### Cross-compiles for aarch64 on Debian, and runs the example and TPC-H in QEMU.
	$(REQUIRE) aarch64-linux-gnu-gcc
	rustup target add $(AARCH64)
	CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc $(CARGO_SH) build $(CARGO_FLAGS) \
	  --config 'profile.dev.package."*".opt-level=0' --target $(AARCH64) --bin thalweg
	integration/dist/aarch64.sh "$(CARGO_TARGET_DIR)/$(AARCH64)/debug/thalweg" "$(PEERS)/bin/python"

# Nothing is linked, so the dependencies' C code, which needs Apple's SDK, is not compiled.
.PHONY: check-macos
check-macos: ### Checks that the product's Rust code compiles for macOS.
	rustup target add aarch64-apple-darwin
	CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=true \
	  $(CARGO_SH) check $(CARGO_FLAGS) --target aarch64-apple-darwin --bin thalweg

.PHONY: sim
sim: ### Runs the simulation for SEEDS=2000 (or FROM..TO); ARGS=--trace prints every event.
	@$(RUN) --command "" cargo_in sim run -- $(or $(SEEDS),2000) "$$ARGS"

.PHONY: sim-schedules
sim-schedules: ### Simulates two years of 1,000 schedules for SEEDS=200 (or FROM..TO).
	@$(RUN) --command "" cargo_in sim run -- --calendar $(or $(SEEDS),200) "$$ARGS"

.PHONY: sim-sharing
sim-sharing: ### Simulates the sharing of slots for 2,000 seeds, and among 200 queues on 5,000 workers.
	@THALWEG_SHARING_SCALE=25 $(MAKE) --no-print-directory test ARGS="--lib resource_manager::tests::simulation -- --nocapture"

.PHONY: fuzz
fuzz: ### Fuzzes the decoders and the SQL parser for TIME=60 seconds each (TARGETS="sql_scripts ...", FORMATS=1, SANITIZER=address).
	@FORMATS=$(FORMATS) SANITIZER=$(SANITIZER) $(RUN) --command c++ fuzz $(or $(TIME),60) $(TARGETS)

.PHONY: tested-binary
tested-binary: build
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) $(FEATURE_FLAGS) --profile $(PROFILE) --bin thalweg-examples

# ---- Changing it

.PHONY: fmt
fmt: ## Formats the Rust code.
	for workspace in . integration/{sim,fuzz}; do (cd $$workspace && cargo fmt --all); done

.PHONY: lint-python
lint-python: ### Checks format, lints and types of the Python scripts.
	@$(RUN) ruff mypy

.PHONY: lint-web
lint-web: ### Checks the types and lints of the web page.
	@$(RUN) tsc eslint

.PHONY: lint-docs
lint-docs: ### Runs rustdoc, and requires doc comments on public modules, types and functions.
	@$(RUN) rustdoc

.PHONY: lint-sim
lint-sim: ### Runs Clippy on the simulation.
	@$(RUN) lint-sim

.PHONY: lint-fuzz
lint-fuzz: ### Runs Clippy on the fuzz targets.
	@$(RUN) lint-fuzz

.PHONY: lint-airflow
lint-airflow: ### Type-checks the Airflow provider against Airflow from PyPI.
	@$(RUN) lint-airflow

.PHONY: lint-deploy
lint-deploy: ### Checks the systemd units.
	@$(RUN) lint-deploy

.PHONY: lint-clouds
lint-clouds: ### Checks the Terraform modules against the real providers, offline (needs micromamba).
	@$(RUN) lint-clouds

.PHONY: deny
deny: ### Checks licences, sources and advisories of all dependencies (installs cargo-deny if it is missing).
	command -v cargo-deny >/dev/null || cargo install --locked --target-dir "$(THALWEG_CACHE)/tools" cargo-deny
	cargo deny check

.PHONY: manifests
manifests: ### Regenerates the plain Kubernetes manifests from the Helm chart.
	PATH="$$(integration/services/kubernetes/fetch.sh)/bin:$$PATH" deploy/kubernetes/render.sh deploy/kubernetes/manifests

.PHONY: screenshot
screenshot: test-web ### Replaces the README's screenshot by the one that the tests of the web page take.
	cp "$(THALWEG_CACHE)/web-screenshots/job-light.png" docs/web-page.png

.PHONY: protos
protos: ### Regenerates the checked-in Rust code of Hadoop's messages from the .proto files.
	$(REQUIRE) protoc
	$(CARGO_SH) run --locked --manifest-path integration/protos/Cargo.toml

.PHONY: java-host
java-host: ### Regenerates the checked-in jar that runs functions in Java from its sources.
	user-code/functions/java/build.sh

# ---- Downloads, which the suites otherwise start when they need them

.PHONY: services
services: ### Fetches the programs and jars of `make test-services` (SUITES=all: those of every suite).
	@$(RUN) --provide $(or $(SUITES),services)

PEERS := $(THALWEG_CACHE)/duckdb

# $(call venv,FOLDER,PIP_ARGUMENTS)
define venv
$(REQUIRE) python3
test -x "$(1)/bin/pip" || python3 -m venv "$(1)"
"$(1)/bin/pip" install --quiet --disable-pip-version-check $(2)
endef

.PHONY: python-tools
python-tools:
	$(call venv,$(THALWEG_CACHE)/python-tools,-r integration/requirements.txt)

.PHONY: airflow-tools
airflow-tools:
	$(call venv,$(THALWEG_CACHE)/airflow,--no-deps --no-compile -r deploy/airflow/tests/requirements.txt -e deploy/airflow)

.PHONY: onnx-tools
onnx-tools:
	$(call venv,$(THALWEG_CACHE)/onnx-tools,-r integration/onnx/requirements.txt)

.PHONY: web-tools
web-tools:
	integration/web/install.sh

.PHONY: gateway-tools
gateway-tools:
	$(call venv,$(THALWEG_CACHE)/gateway-tools,-r integration/gateway/requirements.txt)

.PHONY: peers
peers: ### Installs DuckDB and Polars for comparison into the cache.
	$(call venv,$(PEERS),-r integration/benchmarks/scripts/requirements.txt)

include integration/make/bench.mk
