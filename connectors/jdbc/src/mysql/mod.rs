//! MySQL and MariaDB, through `mysql_async`.
//!
//! `url`, `connect` and `client` open a session. Rows are read in the binary protocol (`read`, `decode`), and
//! written as statements of many rows (`write`, `encode`). `LOAD DATA LOCAL` is not used: it turns errors into
//! warnings. The client has no handler for it, so a server that asks for a local file gets none.

mod types;
mod literal;
mod error;
mod parameters;
mod url;
mod client;
mod describe;
mod condition;
mod decode;
mod read;
mod encode;
mod write;
mod row_id;
mod gtids;
mod logged_statement;
mod json_text;
mod logged_values;
mod stated_type;
mod logged_table;
mod binlog;
mod binlog_search;
mod change_log;
mod connection;
mod connect;
mod dialect;

pub use dialect::MySql;
