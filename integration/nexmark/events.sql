-- Every generated event, with all of its columns.
SELECT event_type, person, auction, bid
FROM events
