# The table of all lints and test suites. Sourced by run.sh.
# shellcheck shell=bash disable=SC2034
#
# Tier     `lint`, `test`, `services` or `all`: the first of `make lint test test-services test-all` that runs it.
#          `-` runs only by name.
# Minutes  An estimate for two cores, with the suite's own first build. CI uses it until the suite has passed.
# Command  A program, or a function of commands.sh. It runs in the repository's root, followed by make's ARGS.
# Needs    `root`; `thalweg`, the binary under test; tools such as `python-tools` or `web-tools`,
#          which make installs; a folder of ../services that has a fetch.sh; or a command that
#          ../services/require.sh knows.
# Inputs   CI runs the suite again when the content of these paths has changed. It never picks one without any.

control='Cargo.toml Cargo.lock rust-toolchain.toml core scheduler worker deploy/Cargo.toml deploy/src'
engine="$control sql hadoop connectors libraries user-code program web client server cli"
platforms='deploy/yarn deploy/mesos deploy/kubernetes'
harness="$engine integration/Cargo.toml integration/src integration/services integration/tests/services"
manual='README.md docs examples bin conf integration/manual'
queries='integration/sql integration/tpch integration/nexmark'
python='integration/requirements.txt'
packages='bin conf deploy/standalone integration/dist'
kerberos='krb5kdc kadmin.local kinit faketime'
site="thalweg python-tools hadoop hive hive-metastore spark kafka mysql postgres curl openssl $kerberos"

table="
rustfmt          | lint     |  1 | check_format                   | |
clippy           | lint     | 10 | clippy                         | |
ruff             | lint     |  1 | ruff                           | python-tools |
mypy             | lint     |  1 | mypy                           | python-tools |
shellcheck       | lint     |  1 | check_scripts                  | shellcheck |
tsc              | lint     |  1 | check_page_types               | web-tools |
eslint           | lint     |  1 | lint_page                      | web-tools |

build            | test     | 30 | build_tests                    | |
tests            | test     | 12 | run_tests                      | |
checkouts        | test     |  1 | integration/make/cargo_test.sh | |
runner           | test     |  1 | integration/make/run_test.sh   | |

hdfs             | services |  5 | services 3 hdfs::              | hadoop | $harness $queries
yarn             | services | 12 | services 3 yarn::              | hadoop hive-metastore hive jq strip python-tools javac | $harness deploy/yarn $manual
kerberos         | services | 10 | services 4 kerberos::          | hadoop hbase javac openssl kafka jq strip $kerberos | $harness deploy/yarn $manual
hadoop-sites     | services | 15 | services 2 hadoop_sites::      | hadoop java8 strip $kerberos | $harness deploy/yarn
mapreduce        | services |  3 | services 2 mapreduce::         | hadoop mapreduce javac python-tools | $harness $python
object-stores    | services |  3 | services 3 object_stores::     | minio azurite curl openssl faketime | $harness
zookeeper        | services |  1 | services 1 zookeeper::         | hadoop | $harness deploy/mesos
kafka            | services |  5 | services 4 kafka::             | kafka openssl ss | $harness
kafka-old        | services |  3 | services 2 kafka_old::         | java kafka-old | $harness
schema-registry  | services |  2 | services 3 schema_registry::   | kafka schema-registry python-tools | $harness $python
hive-metastore   | services |  2 | services 2 hive_metastore::    | hive-metastore hive postgres openssl | $harness
flume            | services |  3 | services 3 flume::             | flume hadoop openssl | $harness
postgres         | services |  3 | services 2 postgres::          | postgres pgbouncer openssl | $harness
hbase            | services |  3 | services 3 hbase::             | hbase javac openssl | $harness
opensearch       | services |  4 | services 3 opensearch::        | opensearch curl openssl | $harness
mysql            | services |  3 | services 3 mysql::             | mysql openssl | $harness
cdc              | services |  8 | services 2 cdc::               | mysql postgres openssl | $harness
mongodb          | services | 20 | all_drivers unit_tests mongodb ; all_drivers test_with_drivers --test cli -- drivers::every_connector option_tables::mongodb guarantees_page:: ; all_drivers services 3 mongodb:: | mongodb openssl | $harness docs/connectors/mongodb.md
oracle-db        | services | 20 | all_drivers unit_tests jdbc ; all_drivers services 1 oracle_db:: | oracle postgres openssl | $harness
event-driven     | services |  6 | services 1 event_driven::      | kafka postgres | $harness examples/programs
smtp             | services |  1 | services 4 smtp::              | python-tools | $harness $python
webhooks         | services |  1 | services 4 webhooks::          | python-tools | $harness $python
python-functions | services |  6 | services 2 python_functions:: ; python_results | python-tools | $harness $python python integration/python_functions examples/functions
tools            | services |  1 | services 4 tools::             | curl keytool openssl strace | $harness core/net deploy/mesos

drivers          | all      |  8 | drivers                        | | $engine $platforms docs/connectors
sql-matrix       | all      | 12 | sql_matrix                     | | $engine $queries integration/src integration/tests/integration
budget           | all      |  1 | budget                         | thalweg strip | $harness $platforms
manual           | all      | 25 | all_drivers services 2 manual:: | hive-metastore hive iceberg-rest minio azurite flume schema-registry hadoop hbase kafka mongodb mysql opensearch oracle postgres python-tools jq openssl strip javac | $harness $platforms $manual Makefile
sink-kills       | all      | 35 | all_drivers services 1 sink_kills:: | hbase kafka minio mongodb mysql opensearch oracle postgres javac curl openssl |
root             | all      |  2 | services 2 root::              | root hadoop ip | $harness
kubernetes       | all      | 15 | services 2 kubernetes::        | root kubernetes curl jq openssl ip strip | $harness deploy/kubernetes $manual
ssh              | all      |  2 | over_ssh                       | sshd | $engine bin conf
released         | all      |  5 | released                       | thalweg python3 | $engine $platforms integration/released
differential     | all      |  5 | differential                   | thalweg python-tools | $harness $queries $python $manual integration/differential
java             | all      |  6 | java_functions                 | thalweg python-tools javac mvn java8 | $engine integration/differential integration/services/flink
tpcds            | all      |  4 | tpcds                          | thalweg python-tools java mvn | $engine $python integration/benchmarks/scripts
airflow          | all      |  5 | airflow                        | thalweg airflow-tools openssl | $engine deploy/airflow
python           | all      |  5 | python_package                 | thalweg python-tools strip | $engine $python python examples docs/programs integration/sql/table_api.sql
web              | all      |  3 | web                            | thalweg web-tools chromium openssl | $engine integration/web
onnx             | all      |  1 | onnx                           | thalweg onnx-tools | $engine integration/onnx
gateway          | all      |  2 | gateway                        | thalweg gateway-tools javac mvn node openssl | $engine python/thalweg integration/gateway integration/services/gateway
lakes            | all      | 12 | lakes                          | thalweg python-tools hive hive-metastore iceberg-rest spark minio mysql hadoop curl openssl strip $kerberos | $engine deploy/yarn $python python/thalweg integration/lakes integration/services examples/hive_to_iceberg.sql examples/mysql_to_iceberg.sql
night            | all      |  9 | night night.py --minutes 6 --faults 18 | $site | $engine deploy/yarn $python integration/night integration/lakes integration/services
packages         | all      |  2 | packages                       | thalweg python3 strip | $engine $packages
dist             | all      | 10 | dist                           | root thalweg strip jq debootstrap systemd-nspawn | $engine $packages deploy/clouds
cpu-check        | all      |  1 | integration/dist/old_cpu.sh    | | cli/cpu_check.c integration/dist
sim              | all      |  8 | cargo_in sim test              | | $control integration/sim
fuzz             | all      |  8 | fuzz 5                         | c++ | $engine integration/fuzz
rustdoc          | all      |  4 | rustdoc                        | | $harness $platforms integration/benchmarks
lint-features    | all      |  4 | clippy_without_features        | | $engine $platforms
lint-sim         | all      |  4 | clippy_sim                     | | $control integration/sim
lint-fuzz        | all      |  4 | clippy_fuzz                    | c++ | $engine integration/fuzz
lint-airflow     | all      |  3 | mypy_airflow                   | airflow-tools | deploy/airflow
lint-deploy      | all      |  1 | integration/dist/units.sh      | systemd-analyze | $packages
lint-clouds      | all      |  2 | integration/dist/clouds.sh     | | deploy/clouds integration/dist

yarn-application | -        |  2 | one_yarn_application           | hadoop strip | $harness deploy/yarn
manual-clusters  | -        | 10 | services 2 manual_pages        | root hadoop kubernetes curl jq openssl ip strip $kerberos |
"
