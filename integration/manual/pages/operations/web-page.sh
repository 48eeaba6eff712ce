run 'thalweg jobmanager'
says '<title>Thalweg' curl "127.0.0.1:$PORT/"
