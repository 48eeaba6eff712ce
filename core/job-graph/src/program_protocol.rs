//! The version of what a cluster and a program's executable exchange: the script, and the messages of the
//! child processes (docs/internals/formats.md).

/// The version that programs of this build speak. The integration test `encoding` fails if its types change.
pub const VERSION: u32 = 1;

/// The version of the programs whose scripts state none.
pub const FIRST_VERSION: u32 = 1;

/// Checks that a cluster can run a program. It runs those of its own version and of all earlier ones. The
/// error is a message for the user.
pub fn check(program: u32, cluster: u32) -> Result<(), String> {
    if (FIRST_VERSION..=cluster).contains(&program) {
        return Ok(());
    }
    Err(format!(
        "the program needs protocol version {program}, and the cluster has version {cluster}: upgrade the \
         cluster, build the program with the cluster's Thalweg, or run it as an application"
    ))
}
