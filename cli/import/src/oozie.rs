//! Imports an Oozie coordinator with its workflow as one schedule.
//!
//! The coordinator gives the times and the conditions. The workflow's Hive actions give the script. Both are
//! read by Oozie's coordinator and workflow specifications.

mod xml;
mod properties;
mod expression;
mod frequency;
mod nominal;
mod dataset;
mod scope;
mod events;
mod nodes;
mod workflow;
mod coordinator;
#[cfg(test)]
mod tests;

pub use coordinator::{Job, import};
