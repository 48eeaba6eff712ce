sql "CREATE VIEW customers (id) AS VALUES (7), (8);
     CREATE VIEW incoming (id, customer, amount, paid) AS VALUES
       (1, 8, 9.50, TIMESTAMP '2026-11-14 08:00:00'), (2, 7, 4.50, TIMESTAMP '2026-11-14 21:30:00');"
run 'INSERT OVERWRITE payments'
prints 'Wrote 2 rows to `payments`'

# The same insert, of rows that violate two of its checks.
bad_rows="VALUES (2, 8, 9.50, TIMESTAMP '2026-11-14 08:00:00'), (2, 7, -4.50, TIMESTAMP '2026-11-14 21:30:00');"
failure() {
  { thalweg sql -i "$session" -e "$(sed -n '/^INSERT/,/CHECK EMPTY/p' <<<"$example") $bad_rows" 2>&1 || true; } |
    sed '1,/^\[ERROR\]/d'
}
own failure
shown '2 checks failed'

run 'INSERT INTO payments'
rows 'SELECT id, amount FROM payments' 1,9.50 2,4.50 101,9.50 102,4.50
