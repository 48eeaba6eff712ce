# needs: postgres

replace '/shop' /upserts
create_database upserts 'CREATE TABLE totals (region TEXT PRIMARY KEY, orders BIGINT)'
configure "execution.checkpointing.dir: $ROOT/checkpoints"
sql "SET 'execution.runtime-mode' = 'STREAMING';
     CREATE VIEW orders AS SELECT * FROM (VALUES ('north'), ('south'), ('north')) AS t (region);"
run 'INSERT INTO totals'
sql "SET 'execution.runtime-mode' = 'BATCH';"
rows 'SELECT * FROM totals' north,2 south,1
