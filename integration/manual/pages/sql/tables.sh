run 'LIKE base'
rows 'SELECT COUNT(name) FROM people' 10

replace '(k = v)' "(k = 'v')"
sql "CREATE TABLE t (a INT, b INT, k STRING) PARTITIONED BY (k)
     WITH ('connector' = 'filesystem', 'path' = '/data/t', 'format' = 'csv');
     INSERT INTO t VALUES (1, 2, 'u'), (3, 4, 'w');"
replace ' | FOR ALL COLUMNS' ''
inline 'ANALYZE TABLE'
replace ', ...' ''
replace ' ...' ''
inline 'ALTER TABLE t ADD ['
inline 'SHOW PARTITIONS t'
table k=v
inline 'ALTER TABLE t DROP ['
rows 'SHOW PARTITIONS t' k=u k=w
inline 'TRUNCATE TABLE t'
rows 'SELECT COUNT(*) FROM t' 0
inline 'DELETE FROM t'
inline 'CREATE CATALOG'
rows 'USE CATALOG c; SHOW DATABASES' default
