//! Connects to PostgreSQL with retries, and converts its errors into messages for users.

use std::{
    error::Error as _,
    io,
    time::{Duration, Instant},
};

use thalweg_connector_core::{
    error::{Cause, Error, Result},
    outage,
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_postgres::{Client, Config, config::SslMode, error::SqlState};

use crate::{
    error::JdbcError,
    options::JdbcOptions,
    tls::Tls,
    url::{Encryption, JdbcUrl},
};

/// The delay between connection attempts.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The timeout of one attempt, unless the URL sets `connectTimeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The idle time after which TCP keepalive probes start.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);

/// An open connection. Dropping it closes the socket, even while a query is running.
pub struct Session {
    pub client: Client,
    context: ErrorContext,
    _connection: JoinSet<()>,
}

/// The server, user and table that error messages mention.
#[derive(Debug, Clone)]
pub struct ErrorContext {
    server: String,
    database: String,
    user: String,
    table: String,
}

impl Session {
    /// Connects, retrying transient failures for up to `connection.max-retry-timeout`.
    pub async fn open(options: &JdbcOptions) -> Result<Self> {
        let context = ErrorContext::of(options);
        let (config, tls) = (config(options), Tls::of(&options.url)?);
        let started = Instant::now();
        loop {
            let source: Cause = match timeout(options.retry_timeout, config.connect(tls.clone())).await {
                Ok(Ok((client, connection))) => {
                    let mut driver = JoinSet::new();
                    driver.spawn(async move {
                        // A connection error also fails the client's requests, which report it.
                        let _ = connection.await;
                    });
                    return Ok(Self { client, context, _connection: driver });
                }
                Ok(Err(error)) if !is_transient(&error) => return Err(context.failed("reach", error)),
                Ok(Err(error)) => Box::new(error),
                Err(elapsed) => Box::new(elapsed),
            };
            if started.elapsed() + RETRY_DELAY >= options.retry_timeout {
                let seconds = options.retry_timeout.as_secs();
                return Err(JdbcError::NoDatabase { server: context.server, seconds, source }.into());
            }
            // The client's own text is only "error connecting to server".
            let cause = source.source().map_or_else(|| source.to_string(), ToString::to_string);
            let left = options.retry_timeout.saturating_sub(started.elapsed());
            outage::warn(format!("PostgreSQL at `{}`", context.server), &cause, left);
            sleep(RETRY_DELAY).await;
        }
    }

    /// Converts a request's error. `action` is a verb such as `read` or `write to`.
    pub fn failed(&self, action: &'static str, error: tokio_postgres::Error) -> Error {
        self.context.failed(action, error)
    }
}

impl ErrorContext {
    /// Copies the names from a table's options.
    pub fn of(options: &JdbcOptions) -> Self {
        Self {
            server: options.url.server(),
            database: options.url.database.clone(),
            user: options.url.user.clone().unwrap_or_default(),
            table: options.table.clone(),
        }
    }

    fn failed(&self, action: &'static str, error: tokio_postgres::Error) -> Error {
        let Self { server, database, user, table } = self;
        let denied = |action, path: String, advice, error: tokio_postgres::Error| Error::PermissionDenied {
            user: format!("user `{user}`"),
            action,
            path,
            advice,
            source: cause(error),
        };
        let code = error.code().map_or("", SqlState::code);
        match code {
            _ if code.starts_with("28") => {
                let path = format!("jdbc:postgresql://{server}/{database}");
                denied("log in to", path, "check the table's `username` and `password`", error)
            }
            "42501" => {
                denied(action, table.clone(), "grant it in the database, or log in as another user", error)
            }
            _ if is_transient(&error) => JdbcError::Request {
                action,
                table: table.clone(),
                server: server.clone(),
                source: cause(error),
            }
            .into(),
            _ => Error::Invalid(format!(
                "cannot {action} table `{table}` in PostgreSQL at `{server}`: {}",
                server_message(&error)
            )),
        }
    }
}

/// Returns whether a retry may succeed: the server is unreachable, starting, stopping or out of resources, or
/// the transaction lost a conflict.
pub fn is_transient(error: &tokio_postgres::Error) -> bool {
    match error.code() {
        Some(code) => ["08", "40", "53", "55", "57", "58"].iter().any(|class| code.code().starts_with(class)),
        // Certificate errors arrive as `InvalidData` and are permanent.
        None => {
            let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
            error.is_closed() || io.is_some_and(|error| error.kind() != io::ErrorKind::InvalidData)
        }
    }
}

/// Returns the server's message, detail and hint, without the client library's prefix.
fn server_message(error: &tokio_postgres::Error) -> String {
    let Some(db_error) = error.as_db_error() else {
        let Some(source) = error.source() else { return error.to_string() };
        let is_untrusted = source.to_string().contains("certificate");
        let advice = if is_untrusted { "; name the server's CA with `sslrootcert` in `url`" } else { "" };
        return format!("{error}: {source}{advice}");
    };
    let more = [db_error.detail(), db_error.hint()].into_iter().flatten();
    more.fold(db_error.message().to_owned(), |text, more| format!("{text}; {}", more.trim_end_matches('.')))
}

fn cause(error: tokio_postgres::Error) -> Cause {
    match error.as_db_error() {
        Some(_) => server_message(&error).into(),
        None => Box::new(error),
    }
}

fn config(options: &JdbcOptions) -> Config {
    let JdbcUrl { hosts, database, encryption, .. } = &options.url;
    let mut config = Config::new();
    for (host, port) in hosts {
        config.host(host).port(*port);
    }
    config
        .dbname(database)
        .application_name(options.url.application_name.as_deref().unwrap_or("thalweg"))
        .connect_timeout(options.url.connect_timeout.unwrap_or(CONNECT_TIMEOUT))
        .keepalives_idle(KEEPALIVE_AFTER)
        .tcp_user_timeout(options.retry_timeout)
        .ssl_mode(match encryption {
            Encryption::Disabled => SslMode::Disable,
            Encryption::Preferred => SslMode::Prefer,
            Encryption::Required | Encryption::Verified => SslMode::Require,
        });
    if let Some(user) = &options.url.user {
        config.user(user);
    }
    if let Some(password) = &options.url.password {
        config.password(password);
    }
    let schema =
        options.url.schema.as_ref().map(|schema| format!("-c search_path={}", schema.replace(' ', "\\ ")));
    let settings: Vec<String> = options.url.options.iter().cloned().chain(schema).collect();
    if !settings.is_empty() {
        config.options(settings.join(" "));
    }
    config
}
