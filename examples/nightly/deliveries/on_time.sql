-- Stands for the systems that deliver two days of input. The orders of the second day are missing.

INSERT OVERWRITE customers_in PARTITION (dt = '2026-11-29') VALUES (1, 'north'), (2, 'south');
INSERT OVERWRITE customers_in PARTITION (dt = '2026-11-30') VALUES (1, 'north'), (2, 'south');
INSERT OVERWRITE orders_in PARTITION (dt = '2026-11-29') VALUES (1, 1, 10.00), (2, 2, 20.00);

-- The last balance of the old pipeline.
INSERT OVERWRITE balance PARTITION (dt = '2026-11-28') VALUES ('north', 100.00);
