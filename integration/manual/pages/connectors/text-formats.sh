run 'thalweg sql'
table 9.50,Bonn '<NULL>,Oslo'
