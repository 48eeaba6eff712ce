//! The file in which `yarn-session` notes its application, so that `-t yarn-session` needs no id.

use std::{
    env,
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::MetadataExt as _,
    path::PathBuf,
};

use anyhow::{Context as _, Result, anyhow, ensure};
use thalweg_graph::{Options, options::YARN_SESSION_FILE_DIR};
use thalweg_yarn::id::ApplicationId;

/// Returns the session that this user started last.
pub fn read(options: &Options) -> Result<ApplicationId> {
    let path = directory(options)?.join(file_name());
    let read = || -> Result<_> {
        // The directory may be shared, and another user must not choose where scripts are sent.
        ensure!(fs::symlink_metadata(&path)?.uid() == user_id(), "the file belongs to another user");
        Ok(fs::read_to_string(&path)?.trim().parse()?)
    };
    read().map_err(|error| {
        anyhow!(
            "found no YARN session in `{}`: {error}; name one with `-yid`, or start one with \
             `thalweg yarn-session`",
            path.display()
        )
    })
}

/// Replaces the note atomically.
pub fn write(options: &Options, session: ApplicationId) -> Result<()> {
    let directory = directory(options)?;
    let write = || -> io::Result<()> {
        fs::create_dir_all(&directory)?;
        let draft = directory.join(format!(".{:x}", rand::random::<u64>()));
        writeln!(File::create_new(&draft)?, "{session}")?;
        fs::rename(draft, directory.join(file_name()))
    };
    write().with_context(|| format!("cannot note the session in `{}`", directory.display()))
}

/// Removes the note, unless it names another session by now.
pub fn forget(options: &Options, session: ApplicationId) {
    if let Ok(directory) = directory(options)
        && read(options).is_ok_and(|noted| noted == session)
    {
        // A stale note only leads to the error that the application has ended.
        let _ = fs::remove_file(directory.join(file_name()));
    }
}

fn directory(options: &Options) -> Result<PathBuf> {
    let configured = options.get(&YARN_SESSION_FILE_DIR)?;
    if !configured.is_empty() {
        return Ok(configured.into());
    }
    let name = YARN_SESSION_FILE_DIR.name;
    Ok(env::home_dir().with_context(|| format!("there is no home directory: set `{name}`"))?.join(".thalweg"))
}

fn file_name() -> String {
    format!("yarn-session-{}", user_id())
}

fn user_id() -> u32 {
    // SAFETY: `geteuid` has no preconditions.
    unsafe { libc::geteuid() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_older_session_keeps_the_note() {
        let home = tempfile::tempdir().unwrap();
        let options =
            Options::from_iter([(YARN_SESSION_FILE_DIR.name, home.path().join("new").to_str().unwrap())]);
        let [older, newer] = ["application_1_0001", "application_1_0002"].map(|id| id.parse().unwrap());
        write(&options, older).unwrap();
        write(&options, newer).unwrap();
        forget(&options, older);
        assert_eq!(read(&options).unwrap(), newer);
        forget(&options, newer);
        assert!(read(&options).unwrap_err().to_string().contains("-yid"));
    }
}
