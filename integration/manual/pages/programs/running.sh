run 'thalweg new'
skip 'cargo' 'It builds the engine again, which is what the target test-new-project is for.'
