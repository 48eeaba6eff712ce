skip "SET 'execution.checkpointing.interval'" 'It is abridged. The tests of the CLI scale such a job.'
skip '[autoscaler]' 'It is the output for that job, whose figures differ between runs.'
