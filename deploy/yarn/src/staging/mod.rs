//! The files of a user's applications, in `.thalweg` under the staging directory in HDFS.
//!
//! ```text
//! lib/<SHA-256>/thalweg           a binary, shared by all applications
//! lib/<SHA-256>.<fingerprint>     empty; says which local file has that digest
//! <application id>/               only the user may enter it
//!     thalweg-manifest.json
//!     0-rates.csv                 a shipped file
//!     members/                    an empty file for each JobManager
//! ```

mod directory;
pub(crate) mod binary;
mod ship_files;
mod sweep;

pub use directory::{Directory, Member};
pub(crate) use ship_files::ShipFiles;
pub(crate) use sweep::sweep;
