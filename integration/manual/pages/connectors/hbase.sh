# needs: hbase=customers

run 'CREATE TABLE customers'
rows 'SELECT id, info.name, info.orders FROM customers' de-1,Ada,3 fr-7,Blaise,1
