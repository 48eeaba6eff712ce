//! Repeats the calls that a JobManager cannot do without.

use std::time::Duration;

use crate::error::Error;

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Repeats a call until it succeeds, and shows each new error to `explain` and in the log.
pub async fn persist<T, F>(call: impl Fn() -> F, explain: impl Fn(&Error)) -> T
where
    F: Future<Output = Result<T, Error>>,
{
    let mut last = None;
    loop {
        match call().await {
            Ok(result) => return result,
            Err(error) if last.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "a call to Kubernetes failed; it will be repeated");
                explain(last.insert(error));
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

/// Repeats a call until the API server answers it, either way.
pub async fn outlast_outage<T, F>(call: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let answer = || async {
        match call().await {
            Err(error @ Error::Unavailable { .. }) => Err(error),
            answer => Ok(answer),
        }
    };
    persist(answer, |_| {}).await
}
