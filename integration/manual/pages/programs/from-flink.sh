skip 'public class' 'It is the job in Flink that the page starts from.'
skip 'use thalweg' 'It is a documentation test of the crate thalweg.'
