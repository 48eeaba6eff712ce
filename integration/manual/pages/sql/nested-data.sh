run 'WITH ORDINALITY'
table 7,1 8,2
