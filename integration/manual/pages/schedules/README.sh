# needs: hdfs

has_finished() { # schedule, number of runs
  [ "$(thalweg schedule runs "$1" | grep -c FINISHED)" -ge "$2" ]
}

inline 'make run'
run 'thalweg schedule runs daily'
eventually has_finished daily 3
test -d "$ROOT/tmp/thalweg-example/daily/dt=2026-11-30"

has_run() { # schedule, status, pattern
  thalweg schedule runs "$1" | grep -E "2026-12-01.*$2.*${3:-}"
}

sed -i "s#hdfs:///#hdfs://$HDFS_ROOT/#" examples/nightly/{,etl/}*.sql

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
