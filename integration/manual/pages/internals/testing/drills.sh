skip 'make drill-stream' 'It needs an optimised build. The suite `stream_kill` is its short form.'
