# needs: postgres

# The other tests use the database `shop`.
replace /shop /lasting
create_database lasting "CREATE TABLE customers (id bigint, name text); INSERT INTO customers VALUES (1, 'Ada');"
(umask 077 && openssl rand -hex 32 >key)
start_cluster "-Dsecurity.catalog.key-file=$PWD/key" "-Dhigh-availability.raft.dir=$PWD/state"

run 'SELECT SUM(amount)'
table 9.50
run 'SHOW CREATE TABLE customers'
prints "'password' = '\*{6}'"
own thalweg sql -m "127.0.0.1:$PORT" -e "INSERT INTO customers VALUES (2, 'Bob'); SELECT name FROM customers;"
table Ada Bob
# The log has the graphs of both jobs.
grep -rq customers state
! grep -rq alice-secret state || fail "the JobManager has stored the password"
