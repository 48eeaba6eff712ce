# needs: yarn

run 'make run '
prints '2025-06' '/_SUCCESS'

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
skip 'make test' 'It is what runs this.'
skip 'make install' 'The optimised build takes more than an hour.'
skip 'make dist' 'The optimised build takes more than an hour. `make test` checks what its script makes.'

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
run 'thalweg run etl.sql'
prints '2025-06'

take 'graph/ '
for directory in $(cut -d ' ' -f 1 <<<"$example"); do test -d "$repository/$directory"; done
