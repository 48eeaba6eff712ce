# needs: hdfs

has_finished() { # schedule, number of runs
  [ "$(thalweg schedule runs "$1" | grep -c FINISHED)" -ge "$2" ]
}

inline 'make run'
run 'thalweg schedule runs daily'
eventually has_finished daily 3
test -d "$ROOT/tmp/thalweg-example/daily/dt=2026-11-30"

save 'INSERT OVERWRITE revenue' revenue.sql
# The script's declarations, to fill its input and to read its output.
sed '/^INSERT/,$d' revenue.sql >>"$session"
sql "INSERT INTO orders VALUES (1, 'north', 9.50, TIMESTAMP '2026-11-14 12:00:00', '2026-11-14');"
run 'thalweg schedule backfill revenue'
eventually has_finished revenue 30
rows 'SELECT * FROM revenue' north,1,9.50,2026-11-14

has_run() { # schedule, status, pattern
  thalweg schedule runs "$1" | grep -E "2026-12-01.*$2.*${3:-}"
}

# The nightly pipeline has a schedule of this name too.
thalweg schedule remove revenue
: >"$session"
sed -i "s#hdfs:///#hdfs://$HDFS_ROOT/#" examples/nightly/{,etl/}*.sql
take "Loads yesterday's orders"
diff -u "$repository/examples/nightly/etl/orders.sql" - <<<"$example"

cluster_rows() { # query, lines
  diff -u <(printf '%s\n' "${@:2}") <(thalweg sql -m "127.0.0.1:$PORT" -o csv -e "$1" | tail -n +2)
}
balances='SELECT * FROM balance ORDER BY dt, region'
first_night=(north,100.00,2026-11-28 north,110.00,2026-11-29 south,20.00,2026-11-29)

before 'thalweg schedule graph'
eventually has_finished balance 1
eventually has_finished customers 2
eventually has_run orders WAITING
eventually says 'dt=2026-11-30/_SUCCESS' thalweg schedule runs orders
run 'thalweg schedule graph'
prints 'balance +WAITING'

before 'thalweg schedule runs orders'
eventually has_run balance FAILED
run 'thalweg schedule runs orders'
prints 'UNIQUE \(id\)' '4 +\| 2'
cluster_rows 'SELECT DISTINCT dt FROM orders' 2026-11-29
cluster_rows "$balances" "${first_night[@]}"

run 'thalweg schedule rerun'
eventually has_finished balance 2
cluster_rows "$balances" "${first_night[@]}" north,115.50,2026-11-30 south,27.25,2026-11-30
[ "$(thalweg schedule runs customers | grep -c FINISHED)" = 2 ]
