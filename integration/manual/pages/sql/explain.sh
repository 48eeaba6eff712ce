sql "CREATE TABLE numbers (n INT) WITH ('connector' = 'datagen',
       'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '100000');
     CREATE TABLE orders (customer INT, amount BIGINT)
       WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = 'orders');
     CREATE TABLE customers (id INT, city STRING)
       WITH ('connector' = 'filesystem', 'format' = 'parquet', 'path' = 'customers');
     SET 'parallelism.default' = '2';
     INSERT INTO orders SELECT MOD(n, 100), MOD(n, 40) FROM numbers;
     INSERT INTO customers SELECT n - 1, CONCAT('city ', CAST(MOD(n, 8) AS STRING)) FROM numbers WHERE n <= 100;"
run 'EXPLAIN ANALYZE'
prints 'Output: discarded +3 ' 'rows filtered out: 25,000'

# The figures differ from run to run, so only the operators are compared with the page.
operators() {
  grep -oE '^[ │├└─]+[A-Z][A-Za-z]+(:|  )' | tr -d ' :'
}
ran_operators=$(operators <"$output")
take 'The tasks ran'
diff -u <(operators <<<"$example") - <<<"$ran_operators" || fail "the operators differ from the page"
