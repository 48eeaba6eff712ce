skip 'make wheel' 'it builds'
skip 'pip install' '`make test-python` installs a wheel'
skip 'connection' '`make test-python` runs the Python examples'
