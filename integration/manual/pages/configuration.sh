run 'thalweg sql'
table '1970-01-01 09:00:00.000'
