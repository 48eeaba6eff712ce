# needs: hdfs

# The page puts the binary on the path itself.
PATH=${PATH#"$built:"}
run 'make run'
prints "/tmp/thalweg-example/revenue/.*parquet"
run 'export PATH'
test "$(command -v thalweg)" = "$built/thalweg"

sql "CREATE TABLE landing (order_id BIGINT, amount DECIMAL(10, 2), order_month STRING)
     WITH ('connector' = 'filesystem', 'path' = 'hdfs:///landing/orders', 'format' = 'csv');
     INSERT INTO landing VALUES (1, 1.50, '2026-01'), (2, 2.25, '2026-01');"
inline 'thalweg sql' <<<"SELECT 'typed';"
table typed
run 'CREATE TABLE orders'
table 2026-01,3.75

run 'thalweg run'
prints '2025-06'
run 'stop-cluster.sh'
if thalweg list; then fail 'the cluster still runs'; fi

take 'thalweg::Client'
# It is a documentation test of that crate.
grep -q 'include_str!("../../docs/getting-started.md")' "$repository/cli/src/lib.rs"
