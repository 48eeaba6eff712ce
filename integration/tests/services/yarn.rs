//! Tests on real YARN clusters, which they share. `integration/services/README.md` says how to run them on a
//! cluster that is already up.

mod application;
mod programs;
mod functions;
mod faults;
mod session;
mod unmanaged;
mod driver;
mod staging;
mod bad_input;
mod manual_pages;

use thalweg_integration::{
    binary::binary,
    yarn::{Gateway, Yarn},
};

/// Saves two containers in tests that are not about the quorum.
pub const ONE_JOB_MANAGER: &str = "-Dyarn.jobmanager.replicas=1";

pub fn gateway(yarn: &Yarn) -> Gateway<'_> {
    Gateway::new(yarn, &binary().path).unwrap()
}
