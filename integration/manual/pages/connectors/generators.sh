run 'CREATE TABLE dice'
prints '\+I\['{1..5}', [1-6]\]'
run 'CREATE TABLE hands'
rows 'SELECT CHAR_LENGTH(player.name), CARDINALITY(player.cards) FROM hands LIMIT 1' 8,5
run 'CREATE TABLE events'
rows 'SELECT event_type, COUNT(*) FROM (SELECT event_type FROM events LIMIT 50) GROUP BY event_type' 0,1 1,3 2,46
run 'CREATE TABLE scores'
