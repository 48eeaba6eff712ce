run 'thalweg sql'
table 1.0,3.0 2.0,5.0 3.0,7.0
