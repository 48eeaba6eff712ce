run 'CREATE TABLE counts'
test "$(zcat "$ROOT"/tmp/thalweg-report/*.gz)" = $'river\t3'
