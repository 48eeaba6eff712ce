skip 'use thalweg' 'It is a documentation test of the crate thalweg.'
skip './alerts stop' 'It needs two builds of a program. The tests of savepoints in the crate thalweg do the same.'
