run 'SPLIT_INDEX'
table "$(sed 's/.*# //; s/, /,/g' <<<"$example")"
run 'DESCRIBE FUNCTION'
prints 'LPAD'
inline 'SHOW FUNCTIONS'
prints 'SPLIT_INDEX'
