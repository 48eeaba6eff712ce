//! A Mesos master and its agents for tests, after the rules of the real ones.
