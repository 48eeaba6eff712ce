skip "SET 'execution.checkpointing.interval'" 'It is abridged. The tests of the CLI scale such a job.'
