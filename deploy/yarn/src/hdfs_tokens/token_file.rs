//! A container's part: copies the application's latest tokens into its token file.

use std::{
    env,
    fmt::Display,
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::Duration,
};

use thalweg_hadoop::{
    credentials::{Credentials, FILE_VARIABLE},
    name_node::{Lifetime, tokens_of_process},
    token::Token,
};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::error::Error;

/// Leaves several tries between the replacement of a token and its end.
const POLLS_PER_LIFETIME: u32 = 32;
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// Returns the HDFS tokens in this process's token file, if it has one.
pub fn of_container() -> Result<Credentials, Error> {
    tokens_of_process().map_err(Error::TokenFile)
}

/// Polls `fetch` for ever and stores newer tokens. Returns at once in a process without HDFS tokens.
pub async fn refresh<F, E>(fetch: impl Fn() -> F)
where
    F: Future<Output = Result<Credentials, E>>,
    E: Display,
{
    let Some(path) = env::var_os(FILE_VARIABLE).map(PathBuf::from) else { return };
    // A damaged file is reported by the first HDFS call.
    let Some(interval) = of_container().ok().and_then(|tokens| poll_interval(&tokens)) else { return };
    loop {
        sleep(interval).await;
        match fetch_and_store(fetch(), path.clone()).await {
            Ok(true) => tracing::info!("stored new HDFS tokens"),
            Ok(false) => {}
            Err(error) => tracing::warn!(%error, path = %path.display(), "cannot refresh the HDFS tokens"),
        }
    }
}

fn poll_interval(credentials: &Credentials) -> Option<Duration> {
    let shortest =
        credentials.tokens.values().filter_map(Lifetime::of).map(|lifetime| lifetime.length).min()?;
    Some((shortest / POLLS_PER_LIFETIME).clamp(INTERVAL_MIN, INTERVAL_MAX))
}

async fn fetch_and_store<E: Display>(
    fetch: impl Future<Output = Result<Credentials, E>>,
    path: PathBuf,
) -> io::Result<bool> {
    let latest = timeout(INTERVAL_MAX, fetch).await?.map_err(|error| io::Error::other(error.to_string()))?;
    spawn_blocking(move || store(&path, latest)).await?
}

/// Atomically adds the tokens that are newer than the file's, and returns whether there were any. A former
/// leader may answer with older ones.
fn store(path: &Path, mut latest: Credentials) -> io::Result<bool> {
    let mut stored = Credentials::read(path)?;
    let issued = |token: &Token| Lifetime::of(token).map(|lifetime| lifetime.issued);
    latest.tokens.retain(|alias, token| issued(token) > stored.tokens.get(alias).and_then(issued));
    if latest.tokens.is_empty() {
        return Ok(false);
    }
    stored.tokens.extend(latest.tokens);
    let temporary = path.with_extension("new");
    let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(&stored.encode())?;
    fs::rename(temporary, path)?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    fn credentials(issue_dates: &[(&str, u8)]) -> Credentials {
        let token = |&(alias, issued): &(&str, u8)| {
            let identifier = vec![0, 0, 0, 0, 0x8e, 1, issued, 0x8e, 2, 0];
            (alias.to_owned(), Token { identifier, ..Token::default() })
        };
        Credentials { tokens: issue_dates.iter().map(token).collect(), ..Credentials::default() }
    }

    #[test]
    fn only_newer_tokens_are_stored_and_others_are_kept() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("container_tokens");
        fs::write(&path, credentials(&[("a", 5), ("b", 5), ("yarn", 5)]).encode()).unwrap();

        assert!(!store(&path, credentials(&[("a", 5)])).unwrap());
        assert!(store(&path, credentials(&[("a", 6), ("b", 4)])).unwrap());
        assert_eq!(Credentials::read(&path).unwrap(), credentials(&[("a", 6), ("b", 5), ("yarn", 5)]));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    }
}
