//! Catalogs of external systems, such as a Hive metastore.
//!
//! A database may have thousands of tables, and the binder looks up names without waiting. So before each
//! statement, the session looks up the tables that the statement names, and those that their views name.
//! DDL goes straight to the external system and changes nothing in the session, so a replay can skip it.

mod attach;
mod references;
mod functions;
mod read;
mod ddl;
mod alter;
mod table_as;
mod sync_database;
mod call;

pub(super) use references::named_tables;
