run 'Three windows with 10 clicks each'
table '1970-01-01 00:00:'{'00.000,1970-01-01 00:00:10','10.000,1970-01-01 00:00:20','20.000,1970-01-01 00:00:30'}.000,10

sql "CREATE TABLE counts (window_end TIMESTAMP(3), clicks BIGINT)
     WITH ('connector' = 'filesystem', 'path' = '/data/counts', 'format' = 'csv');"
run 'CREATE TABLE late'
rows 'SELECT SUM(clicks) FROM counts' 30
