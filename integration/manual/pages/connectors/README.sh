run 'CREATE TABLE numbers'
table 1000
