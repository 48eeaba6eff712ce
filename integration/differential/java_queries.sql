-- Queries over the functions of integration/services/flink/functions, which Flink and Thalweg must answer alike.
-- java_test.py declares each function under the name of its class.
SET 'pipeline.global-job-parameters' = 'other:1,''greeting:Hello, dear''';

CREATE VIEW t AS SELECT * FROM (VALUES
    (1, 'a', 'cocoa and cake', DATE '2024-02-28', TIMESTAMP '2024-02-28 23:59:59.999'),
    (2, 'a', 'größer 🙂', DATE '1969-12-31', TIMESTAMP '1969-12-31 23:59:59.001'),
    (1000, 'b', '', DATE '2000-01-01', TIMESTAMP '2024-02-29 00:00:01.000'),
    (CAST(NULL AS INT), 'c', CAST(NULL AS STRING), CAST(NULL AS DATE), CAST(NULL AS TIMESTAMP(3))))
    AS v (n, k, s, d, ts);

SELECT CountChar(s, 'c'), Inherited(s, 'none'), Greet(k), Rightmost(n, 5), Rightmost(k, s, 'z') FROM t;

SELECT Which(), Which(n), Which(CAST(n AS BIGINT)), Which(CAST(n AS DOUBLE)), Which(s), Which(k, k, n, n) FROM t;

SELECT Which(CAST(1 AS FLOAT)), Which(1.5), Which(CAST(NULL AS STRING));

SELECT Primitives(TRUE, CAST(1 AS TINYINT), CAST(2 AS SMALLINT), 3, 4, CAST(0.5 AS FLOAT)),
    Primitives(FALSE, CAST(-1 AS TINYINT), CAST(2 AS SMALLINT), 3, 4, CAST(0.5 AS FLOAT), 1e1, 2e1);

SELECT Same(n > 1), Same(CAST(-MOD(n, 100) AS TINYINT)), Same(CAST(-n AS SMALLINT)), Same(CAST(n AS FLOAT)), Same(s),
    DECODE(Same(ENCODE(s, 'UTF-8')), 'UTF-8'), Same(CAST(-n AS DECIMAL(38, 4))), Third(MOD(n, 300)),
    Same(CAST('-1234567890123456789012345678901234.5678' AS DECIMAL(38, 4)))
FROM t;

SELECT Tomorrow(d), Tomorrow(TIME '23:30:01'), Tomorrow(CAST(ts AS TIMESTAMP(9))),
    Tomorrow(CAST(ts AS TIMESTAMP_LTZ(9))), SqlTimes(d), SqlTimes(TIME '01:02:03'), SqlTimes(ts), Bridged(d),
    ts + Doubled(INTERVAL '-1.5' SECOND), d + NextMonth(13)
FROM t;

SELECT Nested(ARRAY[n, 2]), Nested(ARRAY[k]), Nested(MAP[k, n, 'z', 1]), Swap(ROW(n, s)) FROM t;

SELECT OpenAccount(k, n).balance, OpenAccount(k, n).owner.age, Owner(OpenAccount(k, n)) FROM t;

SELECT Classes(n, s, d, ts, 1.5, 1e0, TRUE, ARRAY[k], MAP[k, n], ROW(n, k), CAST(ts AS TIMESTAMP_LTZ(3)), x'01') FROM t;

SELECT n, word, letters FROM t, LATERAL TABLE(Words(s));

SELECT n, w, l FROM t LEFT JOIN LATERAL TABLE(Words(s, 'a')) AS words (w, l) ON TRUE;

SELECT k, x FROM t, LATERAL TABLE(Spread(n, 7)) AS numbers (x);

SELECT f0, f1 FROM t, LATERAL TABLE(Pairs(k));

SELECT * FROM (SELECT k FROM t), LATERAL TABLE(People(k));

SELECT numbers FROM t, LATERAL TABLE(Hinted(n));

SELECT k, WeightedMean(n, n), Names(s), Latest(d), Median(n) FROM t GROUP BY k;

SELECT WeightedMean(n, 1), Names(k), Median(n) FROM t;

-- In a stream, the inner query retracts rows.
SELECT WeightedMean(c, 2) FROM (SELECT COUNT(*) AS c FROM t GROUP BY k);

CREATE TABLE numbers (n INT, ts AS TO_TIMESTAMP_LTZ(n * 10, 3), WATERMARK FOR ts AS ts - INTERVAL '1' HOUR)
WITH ('connector' = 'datagen', 'number-of-rows' = '30000', 'rows-per-second' = '1000000',
    'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '30000');

-- Sliding windows merge accumulators.
SELECT window_start, WeightedMean(n, MOD(n, 3))
FROM TABLE(HOP(TABLE numbers, DESCRIPTOR(ts), INTERVAL '1' MINUTE, INTERVAL '2' MINUTE))
GROUP BY window_start, window_end;

SELECT window_start, Median(MOD(n, 101)), Names(CAST(MOD(n, 3) AS STRING))
FROM TABLE(TUMBLE(TABLE numbers, DESCRIPTOR(ts), INTERVAL '2' MINUTE))
GROUP BY window_start, window_end;
