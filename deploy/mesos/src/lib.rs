//! Registers a framework with Mesos and runs workers as its tasks.
