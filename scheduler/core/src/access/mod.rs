//! Authentication and roles for the REST API.
//!
//! A caller is identified by a bearer token, a Kerberos ticket, the cluster secret or a loopback address.
//! Tokens are stored as digests in the replicated state. `rest::access` applies these rules to requests.

pub mod role;
pub mod token;
pub mod revoked_tokens;
pub mod login;
pub mod kerberos;
pub mod groups;
pub mod rules;
pub mod permissions;

pub use login::{Access, Caller, Identity, Login, Refused};
pub use role::Role;
pub use token::{TokenDigest, TokenRecord, Tokens};

/// The option of a script or job that names who has submitted it, as in `token ci`.
pub const CALLER: &str = "$internal.caller";
