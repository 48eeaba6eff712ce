# needs: opensearch

run 'CREATE TABLE visits'
for document in 2026-01/_source/home_2026-01-31 2026-02/_source/home_2026-02-01; do
  curl "$MANUAL_OPENSEARCH/visits-$document"
done >"$output"
prints '"visitors":12' '"visitors":7'
