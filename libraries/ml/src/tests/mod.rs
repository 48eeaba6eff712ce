//! Tests of the whole crate, by its public API.

mod setup;
mod scikit_learn;
mod features;
mod categories;
mod messy_data;
mod distribution;
mod bad_input;
mod model_files;
mod online;
