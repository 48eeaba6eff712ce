inline 'thalweg jobmanager --workers 1'
run '/v1/overview'
prints '"slots-total"'
run '/result'
eventually says '"fields":\[2\]' eval "$example"

run 'hello/runs'
eventually says '"status":"FINISHED"' eval "$example"
