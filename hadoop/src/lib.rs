//! Hadoop's configuration, RPC, tokens and Kerberos: what clients of HDFS and YARN share.
//!
//! The crate speaks Hadoop's protocols itself and needs no JVM.

pub mod proto;
pub mod user;
pub mod conf;
mod writable;
pub mod token;
pub mod credentials;
pub mod kerberos;
pub mod rpc;
pub mod name_node;

pub use writable::Malformed;
