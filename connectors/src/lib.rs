//! The list of Thalweg's connectors. Each has a crate in a folder here, and implements
//! [`thalweg_connector_core::Connector`].
//!
//! This crate depends only on files and generators. The crate `thalweg` passes in the [`ExternalSystems`], so
//! the crates between the two are compiled once for any choice of connectors.
//!
//! The core is re-exported, so a program needs only this crate.

#![forbid(unsafe_code)]

mod list;
pub mod vocabulary;

pub use list::{ExternalSystems, list, object_stores, register, registry};
pub use thalweg_connector_core::*;
pub use thalweg_files::{awaited, count_files, undo_and_abort};
