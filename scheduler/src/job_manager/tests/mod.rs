//! Tests of a whole JobManager through its REST API, dispatcher handle and worker sessions.

mod fakes;
mod server;
mod history;
mod jobs;
mod containers;
mod quorum;
mod internal_calls;
mod rest;
mod rest_access;
mod rest_artifacts;
mod rest_bad_input;
mod rest_page;
mod rest_paths;
mod schedules;
