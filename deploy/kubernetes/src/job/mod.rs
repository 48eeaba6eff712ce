//! The custom resource `ThalwegJob`, and its controller, which runs in the leading JobManager.
//!
//! The controller keeps nothing of its own. It reads a resource and asks its JobManager about the jobs;
//! `decision` then returns a new status or one action. A status is stored before the action that follows from
//! it, and each action is safe to repeat, so another leader can take over at any point.

mod resource;
mod step;
mod decision;
mod job_manager;
mod controller;
#[cfg(test)]
mod tests;

pub(crate) use controller::{control, rules};
