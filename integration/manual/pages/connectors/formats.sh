run 'CREATE TABLE people'
test "$(zcat "$ROOT"/tmp/thalweg-people/*.gz)" = $'id;name\n1;Ada'
