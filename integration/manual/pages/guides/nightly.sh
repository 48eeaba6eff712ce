has_runs() { # pattern, number
  [ "$(thalweg schedule runs revenue | grep -cE "$1")" = "$2" ]
}
result="SELECT * FROM '/tmp/shop/revenue'"
first_night=(north,12.50,2026-11-29 south,5.00,2026-11-29)

save 'CREATE TABLE orders' revenue.sql
run 'thalweg schedule add'
prints '02:30:00 CES?T'
before 'thalweg schedule runs'
eventually has_runs '^2026-11-30 .*FINISHED' 1
run 'thalweg sql'
shown '| region |'

before 'thalweg schedule runs'
eventually has_runs '^2026-12-01 .*FAILED' 1
run 'thalweg schedule runs'
prints 'orders/2026-11-30` does not exist'

run 'thalweg schedule rerun'
eventually has_runs '^2026-12-01 .*FINISHED' 1
rows "$result" "${first_night[@]}" south,7.25,2026-11-30

# The backfill replaces a corrected day, and doubles no row of the other.
echo 'south,8.00' >"$ROOT/tmp/shop/orders/2026-11-30/orders.csv"
run 'thalweg schedule backfill'
eventually has_runs 'backfill +FINISHED' 2
rows "$result" "${first_night[@]}" south,8.00,2026-11-30

sed -i 's/SUM(amount)/SUM(amount) * 2/' revenue.sql
run '--replace'
thalweg schedule backfill revenue --from 2026-12-01 --to 2026-12-01
eventually has_runs 'backfill +FINISHED' 3
rows "$result" "${first_night[@]}" south,16.00,2026-11-30

on_yarn='It needs YARN. The fixture of docs/migrate-from-hive.md runs a schedule in a session.'
skip 'thalweg yarn-session' "$on_yarn"
skip '-yid' "$on_yarn"
