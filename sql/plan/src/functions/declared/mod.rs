//! Declared types: the lengths and precisions that Arrow's types do not record.
//!
//! Plans keep plain Arrow types, so that operators, state and files do not depend on declarations. A
//! declaration enters a plan at a table or a cast. `infer` follows it from there, and `apply` rewrites the
//! few expressions whose value depends on it.

mod lossy_casts;
mod calls;
mod infer;
mod uuids;
mod legacy_casts;
mod apply;

pub use calls::{TypedCall, checked_value, narrowed};
pub use infer::DeclaredTypes;
