start_cluster
run 'EXPLAIN ANALYZE'
prints 'planned parallelism: 4'
