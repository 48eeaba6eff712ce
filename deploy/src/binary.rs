//! Finds the file of this program, which is started again as a worker or shipped to other hosts.

use std::{env, ffi::OsString, io, path::PathBuf};

/// Set by `cli/cpu_check.c` before it runs the build for old processors from memory.
const UNPACKED_FROM: &str = "THALWEG_UNPACKED_FROM";

/// Returns the path of the binary that was started.
pub fn own_binary() -> io::Result<PathBuf> {
    Ok(started(env::current_exe()?, env::var_os(UNPACKED_FROM)))
}

/// Children inherit the variable, so it counts only in a process that runs from memory.
fn started(running: PathBuf, unpacked_from: Option<OsString>) -> PathBuf {
    match unpacked_from {
        Some(file) if running.to_string_lossy().starts_with("/memfd:") => file.into(),
        _ => running,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unpacked_build_names_the_file_that_held_it() {
        let of = |running: &str| started(running.into(), Some("/usr/bin/thalweg".into()));
        assert_eq!(of("/memfd:thalweg (deleted)"), PathBuf::from("/usr/bin/thalweg"));
        assert_eq!(of("/opt/other/thalweg"), PathBuf::from("/opt/other/thalweg"));
    }
}
