configure "python.executable: $MANUAL_PYTHON"

run 'CREATE FUNCTION gross'
table 11.89
save 'def domain' shop.py
run 'CREATE FUNCTION domain'
table example.com,New,8 example.com,Sale,3
