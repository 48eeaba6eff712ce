-- Functions in SQL and Python. It needs a `python3` with pyarrow. Run it in this folder:
--   thalweg sql -f words.sql

SET 'python.files' = 'text.py';
CREATE FUNCTION initials AS 'text.initials' LANGUAGE PYTHON;
CREATE FUNCTION words AS 'text.words' LANGUAGE PYTHON;
CREATE FUNCTION longest AS 'text.Longest' LANGUAGE PYTHON;
CREATE FUNCTION is_short(word STRING) RETURNS BOOLEAN RETURN CHAR_LENGTH(word) < 4;

SELECT initials(author) AS author, COUNT(*) FILTER (WHERE is_short(word)) AS short, longest(word) AS longest
FROM (VALUES ('Ada Lovelace', 'The engine weaves patterns'), ('Alan Turing', 'Can machines think'))
  AS quotes (author, line), LATERAL TABLE(words(line))
GROUP BY author
ORDER BY 1;
