# needs: postgres

# The other tests use the database `shop`.
replace '/shop' /manual
replace "'shop'" "'manual'"
replace 'pg.shop' pg.manual
create_database manual 'CREATE TABLE customers (id BIGINT PRIMARY KEY, name TEXT, since DATE)'
run 'CREATE TABLE customers'
sql "INSERT INTO customers VALUES (1, 'Ada', DATE '2026-01-31');"
run 'INSERT INTO customers'
rows 'SELECT * FROM customers' 1,Ada,2026-01-31 2,Grace,2026-02-01
run 'INSERT OVERWRITE customers'
run 'CREATE CATALOG pg'
table Edsger
