write data/orders.csv $'id;amount;city\n1;9.5;Bonn\n2;19.5;Oslo\n3;;Oslo\n4;29.5;Bonn'
write data/cities.json '[{"city": "Oslo", "country": "NO"}]'

run 'SELECT * FROM'
table 1,9.5,Bonn 2,19.5,Oslo '3,<NULL>,Oslo' 4,29.5,Bonn
run 'DESCRIBE'
prints 'amount \| +DOUBLE'
run 'SUMMARIZE'
# The table ends with an empty line.
sed -i '/^$/d' "$output"
shown 'column_name'

run 'JOIN'
table 2,NO 3,NO

run 'OPTIONS'
prints '_c2' '5 rows in set'
run 'SHOW CREATE TABLE'
prints "'csv.field-delimiter' = ';'"
