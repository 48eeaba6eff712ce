inline 'thalweg jobmanager --workers 1'
run '/v1/overview'
prints '"slots-total"'

run 'hello/runs'
eventually says '"status":"FINISHED"' eval "$example"
