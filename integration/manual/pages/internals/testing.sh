skip 'make test' 'It is what runs this.'
skip 'cargo test' 'These are parts of `make test`.'

take 'query TI'
sql "$(sed -n 2p <<<"$example");"
table "$(sed '1,/^----/d; s/ /,/g' <<<"$example")"
