# needs: yarn

run 'CREATE TABLE sales'
shown '| region |'

run 'make run '
prints '2025-06' '/_SUCCESS'
skip 'make test' 'It builds and runs the other tests.'
skip 'make install' 'It needs an optimised build.'

for script in sample_data.sql etl.sql; do
  write "$script" "$(sed 's#/tmp/thalweg-example#hdfs:///example#' "$repository/examples/$script")"
done
thalweg sql -f sample_data.sql
run 'thalweg run -t yarn-application'
prints '2025-06'

run 'interactive shell' <<<"SELECT 'typed';"
table typed
run '--output csv'
prints '^1$'
run 'thalweg sql -f'
prints '2025-06'
run 'thalweg jobmanager'
job_manager=$started
run 'thalweg worker'
worker=$started
run 'thalweg run etl.sql'
prints '2025-06'
run 'thalweg schedule add'
run 'thalweg new'

# The demonstrations start their own clusters, on the same ports.
stop "$worker"
stop "$job_manager"

take 'make run-stream'
start_until '^\| \+I ' "$example"
stop "$started"

run 'make run-cluster'
prints 'FINISHED' '\| +300000 \| +300000 \|'

# This Hadoop takes its jars from the real cache, and claims its ports where the other tests do.
ln -s "$MANUAL_CACHE/hadoop" "$HOME/.cache/thalweg/hadoop"
TMPDIR=$(dirname "$MANUAL_SCRATCH") run 'make run-yarn'
prints 'revenue/order_month=2025-06/'

skip 'make run-mesos' 'It builds a second binary. The fixture of docs/deployment/mesos.md runs its script.'
skip 'make run-kubernetes' 'The fixture of docs/deployment/kubernetes-jobs.md runs it.'

take 'core/ '
for directory in $(cut -d ' ' -f 1 <<<"$example"); do test -d "$repository/$directory"; done
