# needs: mysql postgres

mysql_client() {
  THALWEG_CACHE=$MANUAL_CACHE integration/services/mysql/client.sh "$MANUAL_MYSQL_FOLDER" --batch -e "$1"
}

totals() {
  psql "postgresql://alice:alice-secret@$MANUAL_POSTGRES/reports" -Atc 'SELECT * FROM totals'
}

# The other tests use the database `shop`.
replace "'shop'" "'manual_cdc'"
replace "'db', 'port' = '3306'" "'${MANUAL_MYSQL%:*}', 'port' = '${MANUAL_MYSQL#*:}'"
mysql_client "CREATE DATABASE manual_cdc; USE manual_cdc;
  CREATE TABLE orders (id BIGINT PRIMARY KEY, customer VARCHAR(20) NOT NULL, price DECIMAL(8, 2));
  INSERT INTO orders VALUES (1, 'Ada', 1.50), (2, 'Ada', 2.00)"
create_database reports 'CREATE TABLE totals (customer TEXT PRIMARY KEY, total NUMERIC(12, 2))'

take 'CREATE TABLE orders'
start_until 'Job ID' "thalweg sql -e $(printf %q "$example")"
eventually says 'Ada.3.50' totals
mysql_client 'UPDATE manual_cdc.orders SET price = 5 WHERE id = 2'
eventually says 'Ada.6.50' totals
