run 'thalweg sql'
table 9.50,Bonn '<NULL>,Oslo'
options_exist "'connector' = 'filesystem', 'path' = '/data', 'format' = '"{csv,json}"'"
