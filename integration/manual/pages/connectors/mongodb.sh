# needs: mongodb

# The other tests use the database `shop`.
replace "'shop'" "'manual'"
run 'CREATE TABLE users'
table Ada,London,2
