//! Oracle, through Oracle's thin driver `oracledb`.
//!
//! The driver blocks, so each connection has a `thread`, which also contains the driver's panics. No real server
//! was available for tests: the tests of `statements` and `condition` pin the SQL texts.

mod error;
mod types;
mod url;
mod condition;
mod statements;
mod thread;
mod describe;
mod decode;
mod encode;
mod character_set;
mod write;
mod connection;
mod dialect;

pub use self::dialect::Oracle;
