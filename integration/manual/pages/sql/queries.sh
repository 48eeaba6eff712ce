inline 'SELECT *, a'
prints '\| +a \| +a0 \| +EXPR\$2 \|'
inline "SET 'table.optimizer.enabled'"
run 'EXCLUDE (b)'
table 1
