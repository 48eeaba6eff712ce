-- Counts the bids of a generated online auction (1,000 events a second) in one-second windows.
-- Each count is printed when the watermark passes its window. Press Ctrl-C to stop.

CREATE TABLE bid (
    auction BIGINT,
    price BIGINT,
    `dateTime` TIMESTAMP(3),
    WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '1' SECOND
) WITH (
    'connector' = 'nexmark',
    'table' = 'bid',
    'first-event.rate' = '1000',
    'max-emit-speed' = 'false'
);

SELECT window_end, COUNT(*) AS bids, COUNT(DISTINCT auction) AS auctions, MAX(price) AS highest
FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '1' SECOND))
GROUP BY window_start, window_end;
