mkdir -p etl/sales
save '-- @cron 30 2' etl/orders.sql
save '-- @after orders' etl/sales/report.sql
run '--dry-run'
prints '2 created'
run 'thalweg schedule graph'
prints '└─ report'

cp -r etl edited
sed -i 's/@retries 2/@retries 3/' edited/orders.sql
rm edited/sales/report.sql
take '~ orders changes'
diff -u - <(thalweg schedule apply -f edited --group etl --prune) <<<"$example" || fail 'the difference is not as on the page'
thalweg schedule apply -f etl >/dev/null

run '-o backup'
thalweg schedule apply -f backup --group etl | grep -q '2 unchanged'
run 'graph -f etl'
prints '└─ report'

save 'CREATE SCHEDULE totals' schedules.sql
own thalweg sql -t remote -f schedules.sql
prints 'every 6 h'
prints 'after totals'
