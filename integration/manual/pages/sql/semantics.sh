# Each line's comment starts with its value.
run 'SELECT 7 / 2'
table "$(sed -E 's/.* -- //; s/:.*//; s/NULL/<NULL>/' <<<"$example" | paste -sd ,)"
