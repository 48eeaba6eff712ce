//! The client against servers that follow a script, and so can say what no honest master would.

mod server;
mod finding;
mod lies;
mod refusals;
mod zookeeper;
