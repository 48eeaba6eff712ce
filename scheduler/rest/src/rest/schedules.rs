//! The `/schedules` routes. A schedule executes a SQL script at set times, after other schedules or when data
//! arrives, and each execution is a *run*. The handlers validate a request and turn it into a command for the
//! replicated state in `thalweg_scheduler_schedules::schedules`.
//!
//! Modules are listed lowest first.

mod definition;
mod view;
mod validation;
mod plan;
mod keyed_request;
mod first_listing;

// Handlers.
mod reading;
mod saving;
mod applying;
mod runs;

pub use self::{
    applying::apply,
    reading::{details, graph, list, related, run, runs},
    runs::{backfill, cancel, pause, rerun, resume, trigger},
    saving::{create, remove, replace},
};
