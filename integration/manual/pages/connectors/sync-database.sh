# needs: mysql

mysql_client() {
  THALWEG_CACHE=$MANUAL_CACHE integration/services/mysql/client.sh "$MANUAL_MYSQL_FOLDER" --batch -e "$1"
}

# The other tests use the database `shop`.
replace "'database-name' = 'shop'" "'database-name' = 'manual_sync'"
replace "'db', 'port' = '3306'" "'${MANUAL_MYSQL%:*}', 'port' = '${MANUAL_MYSQL#*:}'"
mysql_client "CREATE DATABASE manual_sync; CREATE TABLE manual_sync.orders (id BIGINT PRIMARY KEY);
  INSERT INTO manual_sync.orders VALUES (1)"

orders() {
  thalweg sql -o csv -e "$(grep '^CREATE CATALOG' <<<"$example") SELECT * FROM lake.shop.orders"
}

take 'CALL system.sync_database'
start_until 'Job ID' "thalweg sql -e $(printf %q "$example")"
mysql_client "ALTER TABLE manual_sync.orders ADD state VARCHAR(9) DEFAULT 'open'"
eventually says '1,open' orders
