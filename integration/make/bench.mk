# Benchmarks and long fault drills. The Makefile includes this file, and `make help-bench` lists its targets.

BENCH = $(CARGO_TARGET_DIR)/$(PROFILE_DIR)/bench

# Numbers come from the build that `make install` installs.
bench drill test-tpch-long: PROFILE = release
bench-%: PROFILE = release
drill-%: PROFILE = release

.PHONY: help-bench
help-bench:
	@$(call list_targets,$(MAIN),integration/make/bench.mk)

.PHONY: bins
bins: fallback
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) --profile $(PROFILE) --bins

# Those that record rows, in the order of the summary table.
BENCHMARKS := etl tpch cluster tpcds h2o clickbench warehouse sites functions python-functions \
  hdfs s3 lakes night yarn-spark databases cdc streams state programs ml graphs \
  latency startup shared schedules failover recovery yarn-startup yarn-locality yarn-scale mesos kubernetes
PEERS_PYTHON := "$(PEERS)/bin/python" -B

.PHONY: bench
bench: ## Runs all benchmarks of the summary table, also after one has failed, and then bench-table.
	$(MAKE) --no-print-directory --keep-going --jobs 1 $(addprefix bench-,$(BENCHMARKS) table) PROFILE=$(PROFILE) ARGS=

.PHONY: bench-table
bench-table: ## Prints the recorded rows. If they are complete and of one build, writes them into the docs and the README.
	@python3 -B integration/benchmarks/scripts/report.py $(BENCHMARKS)

.PHONY: bench-etl
bench-etl: bins peers ## Copies between CSV, JSON and Parquet, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/etl.py "$(THALWEG)" $(ARGS)

.PHONY: bench-functions
bench-functions: bins peers ## Measures every function and cast, and some operators, beside DuckDB (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/functions.py "$(THALWEG)" $(ARGS)

.PHONY: bench-python-functions
bench-python-functions: bins peers ## Measures Python functions over 10 M rows, beside pyarrow alone (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/python_functions.py "$(THALWEG)" $(ARGS)

.PHONY: bench-tpch
bench-tpch: bins peers ## Runs TPC-H at scale factor 10, also in 512 MB, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/tpch.py "$(THALWEG)" $(ARGS)

.PHONY: bench-tpcds
bench-tpcds: bins peers ## Runs TPC-DS at scale factors 1 and 10, beside DuckDB (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/tpcds.py "$(THALWEG)" $(ARGS)

.PHONY: bench-h2o
bench-h2o: bins peers ## Runs groupings and joins of the H2O benchmark's shapes, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/h2o.py "$(THALWEG)" $(ARGS)

.PHONY: bench-clickbench
bench-clickbench: bins peers ## Runs 43 queries of ClickBench's shapes, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/clickbench.py "$(THALWEG)" $(ARGS)

.PHONY: bench-warehouse
bench-warehouse: bins peers ## Runs range joins, subqueries, moving frames and more, beside DuckDB and Polars (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/warehouse.py "$(THALWEG)" $(ARGS)

.PHONY: bench-sites
bench-sites: bins ## Runs ORC, Avro, small files, and nested, wide and long SQL, beside ClickHouse and DuckDB (ARGS=--help).
	$(call venv,$(THALWEG_CACHE)/site-peers,-r integration/benchmarks/scripts/requirements.txt -r integration/benchmarks/scripts/site-requirements.txt)
	"$(THALWEG_CACHE)/site-peers/bin/python" -B integration/benchmarks/scripts/sites.py "$(THALWEG)" $(ARGS)

.PHONY: bench-shared
bench-shared: bins ## Runs streams, a batch job, schedules and five users on one cluster.
	python3 -B integration/benchmarks/scripts/shared.py "$(THALWEG)"

.PHONY: bench-growth
bench-growth: bins peers ## Fails if an operator's time grows much faster than its rows (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/growth.py "$(THALWEG)" $(ARGS)

.PHONY: bench-quick
bench-quick: bins peers ## Prints the ratios of TPC-H at scale factor 1 and of the operators, in three minutes.
	$(PEERS_PYTHON) integration/benchmarks/scripts/tpch.py "$(THALWEG)" --scale 1 --memory-mb 0
	$(PEERS_PYTHON) integration/benchmarks/scripts/functions.py "$(THALWEG)" --only Operator

.PHONY: bench-streams
bench-streams: bins ## Runs Nexmark's queries on a real Kafka beside Flink, at full speed and in real time (ARGS=--help).
	$(call venv,$(THALWEG_CACHE)/stream-clients,-r integration/benchmarks/scripts/stream-requirements.txt)
	"$(THALWEG_CACHE)/stream-clients/bin/python" -B integration/benchmarks/scripts/streams.py "$(THALWEG)" $(ARGS)

.PHONY: bench-cdc
bench-cdc: bins ## Captures the changes of MySQL and PostgreSQL beside Flink CDC (ARGS=--help).
	$(call venv,$(THALWEG_CACHE)/stream-clients,-r integration/benchmarks/scripts/stream-requirements.txt)
	"$(THALWEG_CACHE)/stream-clients/bin/python" -B integration/benchmarks/scripts/cdc.py "$(THALWEG)" $(ARGS)

.PHONY: bench-hdfs
bench-hdfs: bins peers ## Runs TPC-H and scans on a real HDFS, beside a local disk (ARGS=--help).
	$(REQUIRE) java mvn curl ss
	$(PEERS_PYTHON) integration/benchmarks/scripts/hdfs.py "$(THALWEG)" $(ARGS)

.PHONY: bench-s3
bench-s3: bins peers ## Runs TPC-H on a real MinIO, beside a local disk (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/s3.py "$(THALWEG)" $(ARGS)

.PHONY: bench-databases
bench-databases: bins ## Scans and fills real databases, and writes ORC and Avro, beside other clients (ARGS=--help).
	$(call venv,$(THALWEG_CACHE)/database-clients,-r integration/benchmarks/scripts/database-requirements.txt)
	"$(THALWEG_CACHE)/database-clients/bin/python" -B integration/benchmarks/scripts/databases.py "$(THALWEG)" $(ARGS)

LIBRARY_PYTHON := "$(THALWEG_CACHE)/library-peers/bin/python" -B

.PHONY: library-peers
library-peers:
	$(call venv,$(THALWEG_CACHE)/library-peers,-r integration/benchmarks/scripts/library-requirements.txt)

.PHONY: bench-ml
bench-ml: bins library-peers ## Trains on 10 M rows, beside scikit-learn, Spark MLlib and LightGBM (ARGS=--help).
	$(REQUIRE) java
	$(LIBRARY_PYTHON) integration/benchmarks/scripts/ml_quality.py "$(THALWEG)"
	$(LIBRARY_PYTHON) integration/benchmarks/scripts/ml.py "$(THALWEG)" $(ARGS)

.PHONY: bench-graphs
bench-graphs: bins library-peers ## Runs PageRank and components on 20 M edges, beside igraph, NetworKit and GraphX (ARGS=--help).
	$(REQUIRE) java
	$(LIBRARY_PYTHON) integration/benchmarks/scripts/graphs.py "$(THALWEG)" $(ARGS)

.PHONY: bench-state
bench-state: bins peers ## Counts 20 M keys in a stream with 512 MB, beside the backend `lsm` (ARGS=--help).
	$(PEERS_PYTHON) integration/benchmarks/scripts/state.py "$(THALWEG)" $(ARGS)

.PHONY: bench-programs
bench-programs: bins peers ## Runs two programs beside the same jobs in SQL and in Flink's DataStream API (ARGS=--help).
	@# The programs belong to the package `thalweg`, which is optimised for size. A user's own package is not.
	$(FOR_CPU) $(CARGO_SH) build $(CARGO_FLAGS) --profile $(PROFILE) --bin thalweg-examples \
	  --config profile.release.package.thalweg.opt-level=3
	$(PEERS_PYTHON) integration/benchmarks/scripts/programs.py "$(THALWEG)" $(ARGS)

LAKES_PYTHON := PYTHONPATH="$(CURDIR)/integration/benchmarks/scripts:$(CURDIR)/python" $(PEERS_PYTHON)

.PHONY: bench-lakes
bench-lakes: bins peers ## Runs TPC-H on Hive and Iceberg tables, beside Spark (ARGS=--help).
	$(LAKES_PYTHON) integration/lakes/bench.py "$(THALWEG)" $(ARGS)

.PHONY: bench-night
bench-night: bins peers ## Runs 20 HiveQL scripts over ORC tables beside Spark, and compares their rows (ARGS=--help).
	$(LAKES_PYTHON) integration/lakes/bench_night.py "$(THALWEG)" $(ARGS)

.PHONY: bench-yarn-spark
bench-yarn-spark: bins peers ## Runs TPC-H at scale factor 10 on a real YARN and HDFS, beside Spark (ARGS=--help).
	$(REQUIRE) java mvn curl ss
	$(PEERS_PYTHON) integration/benchmarks/scripts/yarn_spark.py "$(THALWEG)" $(ARGS)

# These run the `bench` binary, and ARGS are the options of its subcommand.
CLUSTER_ROWS = $(PEERS_PYTHON) integration/benchmarks/scripts/cluster_rows.py "$(THALWEG)" $(@:bench-%=%) $(ARGS)

.PHONY: bench-cluster
bench-cluster: bins peers ## Runs TPC-H at scale factor 10 on two workers, pipelined and blocking, beside one process.
	$(CLUSTER_ROWS)

.PHONY: bench-latency
bench-latency: bins peers ## Measures a small query on a warm cluster.
	$(CLUSTER_ROWS)

.PHONY: bench-startup
bench-startup: bins peers ## Measures the start and the idle memory of a JobManager and a worker.
	$(CLUSTER_ROWS)

.PHONY: bench-schedules
bench-schedules: bins peers ## Measures the start delay of scheduled runs.
	$(CLUSTER_ROWS)

.PHONY: bench-failover
bench-failover: bins peers ## Measures the time from a kill of the leader to the next leader.
	$(CLUSTER_ROWS)

.PHONY: bench-recovery
bench-recovery: bins peers ## Measures how soon a stream with 1 GB of state is back at full speed after it loses a worker.
	$(CLUSTER_ROWS)

.PHONY: bench-yarn-startup
bench-yarn-startup: bins peers ## Runs a small application on a real YARN, beside Flink.
	$(REQUIRE) strip
	$(CLUSTER_ROWS)

.PHONY: bench-yarn-locality
bench-yarn-locality: bins peers ## Measures the share of input that is read locally on two hosts (as root).
	$(REQUIRE) strip ip
	$(CLUSTER_ROWS)

.PHONY: bench-yarn-scale
bench-yarn-scale: bins peers ## Starts 300 workers on a real YARN.
	$(REQUIRE) strip
	$(CLUSTER_ROWS)

.PHONY: bench-mesos
bench-mesos: bins peers ## Starts 1,000 workers on the test master's agents.
	$(REQUIRE) strip
	$(CLUSTER_ROWS)

.PHONY: bench-kubernetes
bench-kubernetes: bins peers ## Measures an application's first row on a real Kubernetes, beside a bare pod (as root).
	$(CLUSTER_ROWS)

.PHONY: drill-yarn
drill-yarn: bins ## Kills containers and Hadoop daemons under a batch and a stream on YARN (ROUNDS=50, SEED=...).
	$(REQUIRE) strip
	$(BENCH) yarn drill --rounds $(or $(ROUNDS),50) $(if $(SEED),--seed $(SEED))

.PHONY: drill-mesos
drill-mesos: bins ## Injects faults of tasks, agents and the test master under a batch and a stream (ROUNDS=20, SEED=...).
	$(REQUIRE) strip
	$(BENCH) mesos drill --rounds $(or $(ROUNDS),20) $(if $(SEED),--seed $(SEED))

.PHONY: drill-kubernetes
drill-kubernetes: bins ## Injects faults of pods and a real Kubernetes under a batch and a stream (as root; ROUNDS=20, SEED=...).
	$(REQUIRE) strip
	$(BENCH) kubernetes-drill --rounds $(or $(ROUNDS),20) $(if $(SEED),--seed $(SEED))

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
	$(REQUIRE) java mvn curl ip
	$(BENCH) network --faults 100 $(if $(SEED),--seed $(SEED))

.PHONY: drill-schedules
drill-schedules: bins ## Kills leaders under 100 scheduled runs a minute, for 10 minutes (SEED=...).
	$(BENCH) schedules drill $(if $(SEED),--seed $(SEED))

.PHONY: drill-stream
drill-stream: bins ## Kills workers at 60 random moments of 20 streams with checkpoints (SEED=... repeats one).
	$(BENCH) stream-kill --jobs 20 --kills 3 $(if $(SEED),--seed $(SEED))

.PHONY: drill-exactly-once
drill-exactly-once: bins ## Injects 200 random faults into jobs from Kafka to Kafka and files (SEED=...).
	$(REQUIRE) java mvn curl ss
	$(BENCH) exactly-once --faults 200 $(if $(SEED),--seed $(SEED))

.PHONY: drill-lakes
drill-lakes: bins peers ## Kills workers, leaders and catalogs KILLS=50 times under each of the Hive, Iceberg and Delta sinks (SEED=...).
	cd integration/lakes && THALWEG="$(THALWEG)" THALWEG_KILLS=$(or $(KILLS),50) THALWEG_SEED=$(or $(SEED),$$RANDOM) \
	  $(LAKES_PYTHON) -m unittest -v test_drill

# The runner builds the binary with a make of its own, which does not inherit a target's profile.
NIGHT = PROFILE=$(PROFILE) $(RUN) --command "$$(. integration/make/suites.sh && echo "$$site")" night

.PHONY: drill-night
drill-night: ## Runs two users' streams, schedules and queries on a Hadoop with Kerberos under 200 faults, for 90 minutes (ARGS=--help).
	$(NIGHT) night.py $(if $(SEED),--seed $(SEED)) $(ARGS)

.PHONY: drill-upgrade
drill-upgrade: ## Upgrades a standing quorum with running jobs from the release FROM=03d0e91, which it builds first.
	earlier=$$(integration/night/build_release.sh $(or $(FROM),03d0e91)) && $(NIGHT) upgrade.py "$$earlier"

.PHONY: drill
drill: bins ## Kills a worker at 20 random moments of running jobs (SEED=... repeats one).
	$(BENCH) kill --scale 1 --kills 20 $(if $(SEED),--seed $(SEED))
