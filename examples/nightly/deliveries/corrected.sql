-- The orders of the second day without the duplicate.

INSERT OVERWRITE orders_in PARTITION (dt = '2026-11-30') VALUES (3, 1, 5.50), (4, 2, 7.25);
