-- Every bid, unchanged. Measures the cost of the source and the sink.
SELECT auction, bidder, price, `dateTime`, extra
FROM bid
