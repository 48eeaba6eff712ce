skip 'make test' 'They build and run other tests.'

take 'query TI'
sql "$(sed -n 2p <<<"$example");"
table "$(sed '1,/^----/d; s/ /,/g' <<<"$example")"
