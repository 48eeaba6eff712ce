//! Connects to PostgreSQL, and classifies its errors.

use std::{
    collections::HashMap,
    error::Error as _,
    io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::task::JoinSet;
use tokio_postgres::{Client, Config, Statement, config::SslMode, error::SqlState};

use super::{
    tls::Tls,
    url::{Encryption, JdbcUrl},
};
use crate::driver::{DriverError, DriverResult, ErrorKind};

/// The timeout of one attempt, unless the URL sets `connectTimeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The idle time after which TCP keepalive probes start.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);

/// The address of a database.
pub struct Server {
    pub url: JdbcUrl,
    /// How long sent data may stay unacknowledged.
    pub timeout: Duration,
}

/// An open connection. Dropping it closes the socket, even while a query is running.
pub struct Session {
    pub client: Client,
    pub server: Arc<Server>,
    statements: Mutex<HashMap<String, Statement>>,
    _socket: JoinSet<()>,
}

impl Session {
    pub async fn open(server: Arc<Server>) -> DriverResult<Self> {
        let tls =
            Tls::of(&server.url).map_err(|error| DriverError::new(ErrorKind::Permanent, error.chain()))?;
        let (client, connection) = config(&server).connect(tls).await?;
        let mut socket = JoinSet::new();
        socket.spawn(async move {
            // A connection error also fails the client's requests, which report it.
            let _ = connection.await;
        });
        Ok(Self { client, server, statements: Mutex::default(), _socket: socket })
    }

    /// Prepares a statement once, and keeps it for as long as the connection is open.
    pub async fn prepared(&self, sql: &str) -> DriverResult<Statement> {
        let statements = || self.statements.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(statement) = statements().get(sql) {
            return Ok(statement.clone());
        }
        let statement = self.client.prepare(sql).await?;
        statements().insert(sql.to_owned(), statement.clone());
        Ok(statement)
    }
}

impl From<tokio_postgres::Error> for DriverError {
    fn from(error: tokio_postgres::Error) -> Self {
        let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
        let kind = match error.code().map(SqlState::code) {
            Some("42501") => ErrorKind::Denied,
            Some("42P01" | "3F000") => ErrorKind::NoTable,
            Some(code) => match code.get(..2) {
                Some("28") => ErrorKind::Login,
                // Connection, rollback, resources, object state, operator intervention and system errors.
                Some("08" | "40" | "53" | "55" | "57" | "58") => ErrorKind::Transient,
                _ => ErrorKind::Permanent,
            },
            // Certificate errors arrive as `InvalidData` and are permanent.
            None if error.is_closed() || io.is_some_and(|io| io.kind() != io::ErrorKind::InvalidData) => {
                ErrorKind::Transient
            }
            None => ErrorKind::Permanent,
        };
        let advice = match error.code().map(SqlState::code) {
            Some("42P01") => "; a name with capitals needs double quotes in `table-name`",
            Some("42P10") => "; give the declared primary key a unique index in the database",
            Some("428C9") => "; to let the database fill the column, declare the table without it",
            None if message(&error).ends_with(" missing") => "; set the options `username` and `password`",
            _ => "",
        };
        Self::new(kind, message(&error) + advice)
    }
}

/// Returns the server's message, detail and hint, without the client library's prefix.
fn message(error: &tokio_postgres::Error) -> String {
    let Some(db_error) = error.as_db_error() else {
        let Some(source) = error.source() else { return error.to_string() };
        let is_untrusted = source.to_string().contains("certificate");
        let advice = if is_untrusted { "; name the server's CA with `sslrootcert` in `url`" } else { "" };
        return format!("{error}: {source}{advice}");
    };
    let more = [db_error.detail(), db_error.hint()].into_iter().flatten();
    more.fold(db_error.message().to_owned(), |text, more| format!("{text}; {}", more.trim_end_matches('.')))
}

/// Returns the name of the column that a failed `COPY FROM` was reading. The context is in the server's
/// language, but in English it ends with `, column NAME`.
pub fn copied_column(error: &tokio_postgres::Error) -> Option<&str> {
    let context = error.as_db_error()?.where_()?.lines().last()?;
    Some(context.strip_prefix("COPY ")?.split_once(", column ")?.1)
}

fn config(Server { url, timeout }: &Server) -> Config {
    let mut config = Config::new();
    for (host, port) in &url.hosts {
        config.host(host).port(*port);
    }
    config
        .dbname(&url.database)
        .application_name(url.application_name.as_deref().unwrap_or("thalweg"))
        .connect_timeout(url.connect_timeout.unwrap_or(CONNECT_TIMEOUT))
        .keepalives_idle(KEEPALIVE_AFTER)
        .tcp_user_timeout(*timeout)
        .ssl_mode(match url.encryption {
            Encryption::Disabled => SslMode::Disable,
            Encryption::Preferred => SslMode::Prefer,
            Encryption::Required | Encryption::VerifyCa | Encryption::Verified => SslMode::Require,
        });
    if let Some(user) = &url.user {
        config.user(user);
    }
    if let Some(password) = &url.password {
        config.password(password);
    }
    let schema = url.schema.as_ref().map(|schema| format!("-c search_path={}", schema.replace(' ', "\\ ")));
    let settings: Vec<String> = url.options.iter().cloned().chain(schema).collect();
    if !settings.is_empty() {
        config.options(settings.join(" "));
    }
    config
}
