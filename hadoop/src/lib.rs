//! Hadoop's configuration, RPC, tokens, Kerberos and file contents: what clients of HDFS, YARN and HBase share.
//!
//! The crate speaks Hadoop's protocols itself and needs no JVM.

pub mod proto;
pub mod user;
pub mod conf;
mod writable;
pub mod token;
pub mod credentials;
mod delegation;
pub mod kerberos;
pub mod auth_to_local;
pub mod rpc;
pub mod impersonation;
pub mod kms;
pub mod name_node;
pub mod groups;
pub mod hdfs;
pub mod proxy_user;
pub mod zookeeper;

pub use writable::Malformed;
