//! Chooses where a JobManager without `high-availability.type` keeps its state.

use std::{env, fs::DirBuilder, os::unix::fs::DirBuilderExt as _, path::PathBuf};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::{Options, options};
use thalweg_process::host;

/// Creates and returns the directory. Returns `None` if the state stays in memory.
pub fn create(options: &Options) -> Result<Option<PathBuf>> {
    if options.get_optional(&options::HA_TYPE)?.is_some_and(|kind| !kind.is_empty()) {
        return Ok(None);
    }
    let (kind, dir, members) = (options::HA_TYPE.name, options::HA_DIR.name, options::HA_MEMBERS.name);
    // Each of the members would found a quorum of its own, and they could never be joined.
    if !options.get(&options::HA_MEMBERS)?.is_empty() {
        tracing::warn!(
            "`{members}` is set without `{kind}: raft`, so this JobManager runs alone and keeps no state"
        );
        return Ok(None);
    }
    let configured = options.get(&options::HA_DIR)?;
    if !configured.is_empty() {
        return create_private(configured.into()).map(Some);
    }
    // The next start would not find the state of a random port.
    let port = options.get(&options::REST_PORT)?;
    if port == 0 {
        return Ok(None);
    }
    // A container often has no home that can be written, and must start all the same.
    let created = default_dir(port).and_then(create_private).inspect_err(|error| {
        tracing::warn!(
            "jobs, schedules and tokens will be lost at a restart: {error:#}. Set `{dir}` to keep them"
        );
    });
    Ok(created.ok())
}

/// The name includes the host, because hosts may share a home directory.
fn default_dir(port: u32) -> Result<PathBuf> {
    let variable = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let Some(base) = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))
    else {
        bail!("neither XDG_STATE_HOME nor HOME is set");
    };
    Ok(base.join("thalweg").join(format!("jobmanager-{}-{port}", host::name())))
}

/// Only the owner gets access, because scripts may hold passwords.
fn create_private(folder: PathBuf) -> Result<PathBuf> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&folder);
    created.with_context(|| format!("cannot create `{}`", folder.display()))?;
    Ok(folder)
}
