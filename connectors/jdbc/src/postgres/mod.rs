//! PostgreSQL, through `tokio-postgres`. Values travel in the server's binary format, and the server casts
//! between a column's type and the `types::wire_type` of the declared one.

mod url;
mod tls;
mod types;
mod numeric;
mod decode;
mod encode;
mod condition;
mod client;
mod describe;
mod scan;
mod lookup;
mod write;
mod dialect;
mod text_values;
mod replication;
mod slot;
mod pgoutput;
mod logged_table;
mod table_changes;
mod change_log;
mod connection;

pub use self::dialect::Postgres;
