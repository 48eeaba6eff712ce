-- The orders of the second day come late, and one of them comes twice.

INSERT OVERWRITE orders_in PARTITION (dt = '2026-11-30') VALUES (3, 1, 5.50), (4, 2, 7.25), (4, 2, 7.25);
