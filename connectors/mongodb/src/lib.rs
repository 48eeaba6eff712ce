//! The `mongodb` connector: scans, lookups and a sink for MongoDB's collections.
//!
//! Documents stay raw BSON. `decode` reads the server's batches into Arrow builders, and `encode` writes Arrow
//! values into the bytes of a command.
//!
//! Modules are listed in dependency order: each uses only those above it.

#![forbid(unsafe_code)]

mod uri;
mod text;
mod error;
mod decimal;
mod types;
mod stored_types;
mod loss_check;
mod options;
mod collection;
mod snapshot;
mod decode;
mod encode;
mod infer;
mod filter;
mod cursor;
mod planner;
mod reader;
mod lookup;
mod sink;
mod connector;

pub use connector::MongoDbConnector;
