# needs: kafka=clicks,orders,totals schema-registry

run 'CREATE TABLE clicks'
sql "INSERT INTO clicks VALUES (7, 'home');"
rows 'SELECT user_id, url, at IS NULL FROM clicks LIMIT 1' 7,home,FALSE

replace http://registry:8085 "$MANUAL_SCHEMA_REGISTRY"
run 'CREATE TABLE orders'
table 1,9.99

run 'CREATE TABLE totals'
sql 'INSERT INTO totals VALUES (7, 1);'
start_until '\+I \| +7 \| +1 ' "thalweg sql -i $session -e 'SELECT * FROM totals'"
