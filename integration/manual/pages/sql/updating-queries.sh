# The comments show the output. It is shorter if a busy machine puts both rows into one batch.
prints_its_comments() {
  thalweg sql -e "$example" | grep -oE '[-+][IUD]\[.*' | diff -u <(sed -n 's/^-- //p' <<<"$example") -
}
take 'CREATE TABLE sales'
eventually prints_its_comments
inline "SET 'table.exec.state.ttl'"
sql "SET 'execution.runtime-mode' = 'STREAMING';"

write "$ROOT/data/orders/orders.csv" 'lamp,7'
write "$ROOT/data/customers/customers.csv" '7,Ada'
sql "CREATE TABLE orders (item STRING, customer INT)
     WITH ('connector' = 'filesystem', 'path' = '/data/orders', 'format' = 'csv');
     CREATE TABLE customers (id INT, name STRING)
     WITH ('connector' = 'filesystem', 'path' = '/data/customers', 'format' = 'csv');"
run 'STATE_TTL'
prints 'lamp \| +Ada' 'lamp \| +1'
