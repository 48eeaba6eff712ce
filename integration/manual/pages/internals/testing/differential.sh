skip 'make test-flink' 'It needs a real Flink. The suite `differential` runs the same script on stored answers.'
skip 'make test-generated' 'It builds the tests. The suite `differential` runs the same script on fixed seeds.'

export PYTHONDONTWRITEBYTECODE=1 PATH=$MANUAL_CACHE/python-tools/bin:$PATH
run 'thalweg sql -i' <<<'SHOW TABLES;'
prints 'table name'
