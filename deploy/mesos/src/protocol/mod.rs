//! The messages of Mesos's v1 HTTP API that Thalweg uses, as protobuf and as JSON. No I/O happens here.
//!
//! Names and numbers are those of `mesos/v1/mesos.proto`, `scheduler.proto` and `master.proto`. Fields that
//! Thalweg does not use are left out, and a decoder skips what it does not know, so newer masters work.

mod field;
mod schema;
mod encoding;
mod record_io;
mod basics;
mod resource;
mod task;
mod status;
mod offer;
mod framework;
mod call;
mod event;
pub(crate) mod operator;
#[cfg(test)]
mod tests;

pub use self::{
    basics::*,
    call::*,
    encoding::{Encoding, Malformed},
    event::*,
    field::{Blob, Hidden},
    framework::*,
    offer::*,
    operator::{Agent, AgentInfo, Framework, Frameworks, Task, Tasks},
    record_io::Records,
    resource::*,
    status::*,
    task::*,
};
