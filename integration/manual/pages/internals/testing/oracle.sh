skip 'make test-flink' 'It needs a real Flink. `make test` runs the same script on stored answers.'
skip 'make test-generated' 'It builds the tests. `make test` runs the same script on fixed seeds.'

export PYTHONDONTWRITEBYTECODE=1
run 'thalweg sql -i' <<<'SHOW TABLES;'
prints 'table name'
