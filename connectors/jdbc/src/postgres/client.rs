//! Connects to PostgreSQL, and classifies its errors.
//!
//! A pool such as PgBouncer may give each transaction another server connection, which other clients use too.
//! So no prepared statement and no setting may outlast a transaction.

use std::{
    error::Error as _,
    io,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use thalweg_plan::functions::zone::Zone;
use tokio::{sync::Mutex, task::JoinSet, time::timeout};
use tokio_postgres::{
    Client, Config, SimpleQueryMessage,
    config::{SslMode, TargetSessionAttrs},
    error::SqlState,
};

use super::{
    condition::string,
    tls::Tls,
    url::{Encryption, JdbcUrl},
};
use crate::driver::{DriverError, DriverResult, ErrorKind};

/// The timeout of one attempt, unless the URL sets `connectTimeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The idle time after which TCP keepalive probes start.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(30);

/// How PgBouncer's error for the startup parameter `options` begins.
const REFUSED_BY_POOL: &str = "unsupported startup parameter";

/// Older servers lack `WITH ORDINALITY`.
const VERSION_MIN: [u32; 2] = [9, 4];

/// The condition for using `COPY`, for which `tokio-postgres` prepares a statement named `s` and a number.
/// Another client of a pool may have left such names behind.
pub const HAS_FREE_NAMES: &str =
    "NOT EXISTS (SELECT FROM pg_catalog.pg_prepared_statements WHERE name ~ '^s[0-9]+$')";

/// The address of a database.
pub struct Server {
    pub url: JdbcUrl,
    /// How long sent data may stay unacknowledged.
    pub timeout: Duration,
    pub zone: Zone,
}

/// An open connection. Dropping it closes the socket, even while a query is running.
pub struct Session {
    pub client: Client,
    pub server: Arc<Server>,
    /// Sets `currentSchema` for one transaction. Empty unless a pool has not passed it on at the login.
    pub local_settings: String,
    /// Whether lookups are known to be allowed a `BEGIN`.
    pub allows_transactions: AtomicBool,
    /// Held by the lookup that is sending. It is `true` while a transaction of pipelined lookups is open.
    pub pipeline: Mutex<bool>,
    /// The number of lookups that wait for `pipeline`.
    pub waiting_lookups: AtomicUsize,
    /// Counts the answers if there is a `socketTimeout`.
    answers: AtomicUsize,
    _socket: JoinSet<()>,
}

impl Session {
    pub async fn open(server: Arc<Server>) -> DriverResult<Self> {
        let url = &server.url;
        let mut config = config(&server, url.schema.as_deref());
        let mut opened = Self::connect(Arc::clone(&server), &config).await;
        if opened.as_ref().is_err_and(|error| error.message.starts_with(REFUSED_BY_POOL)) {
            config = self::config(&server, None);
            opened = Self::connect(Arc::clone(&server), &config).await;
        }
        if url.accepts_any_server && opened.as_ref().is_err_and(|error| error.kind == ErrorKind::Transient) {
            config.target_session_attrs(TargetSessionAttrs::Any);
            opened = Self::connect(Arc::clone(&server), &config).await;
        }
        let mut session = opened?;
        if let Some(schema) = &url.schema
            && session.text("SHOW search_path").await?.as_ref() != Some(schema)
        {
            session.local_settings = format!("SET LOCAL search_path = {}; ", search_path(schema));
        }
        Ok(session)
    }

    async fn connect(server: Arc<Server>, config: &Config) -> DriverResult<Self> {
        let tls =
            Tls::of(&server.url).map_err(|error| DriverError::new(ErrorKind::Permanent, error.chain()))?;
        let (client, connection) = config.connect(tls).await?;
        check_version(connection.parameter("server_version").unwrap_or_default())?;
        let mut socket = JoinSet::new();
        socket.spawn(async move {
            // A connection error also fails the client's requests, which report it.
            let _ = connection.await;
        });
        Ok(Self {
            client,
            server,
            local_settings: String::new(),
            allows_transactions: AtomicBool::new(false),
            pipeline: Mutex::default(),
            waiting_lookups: AtomicUsize::new(0),
            answers: AtomicUsize::new(0),
            _socket: socket,
        })
    }

    /// Waits for the server, until it has answered no request of the pipeline for `socketTimeout`.
    pub async fn answer<T>(
        &self,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> DriverResult<T> {
        let Some(limit) = self.server.url.socket_timeout else { return Ok(request.await?) };
        let mut request = pin!(request);
        loop {
            let answers = self.answers.load(Ordering::Relaxed);
            if let Ok(answer) = timeout(limit, request.as_mut()).await {
                self.answers.fetch_add(1, Ordering::Relaxed);
                return Ok(answer?);
            }
            if answers == self.answers.load(Ordering::Relaxed) {
                let message = format!("no answer within {} s (`socketTimeout` in `url`)", limit.as_secs());
                return Err(DriverError::new(ErrorKind::Transient, message));
            }
        }
    }

    /// Runs statements in one request.
    pub async fn run(&self, sql: &str) -> DriverResult<Vec<SimpleQueryMessage>> {
        // A failed transaction takes no setting.
        let settings = if sql.starts_with("ROLLBACK") { "" } else { self.local_settings.as_str() };
        self.answer(self.client.simple_query(&format!("{settings}{sql}"))).await
    }

    /// Runs statements, and returns the rows of all as text.
    pub async fn rows(&self, sql: &str) -> DriverResult<Vec<Vec<Option<String>>>> {
        let row = |message| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|column| row.get(column).map(str::to_owned)).collect())
            }
            _ => None,
        };
        Ok(self.run(sql).await?.into_iter().filter_map(row).collect())
    }

    /// Runs statements, and returns their first value that is not NULL.
    pub async fn text(&self, sql: &str) -> DriverResult<Option<String>> {
        Ok(self.rows(sql).await?.into_iter().flatten().flatten().next())
    }
}

/// Returns statements that block `ALTER TABLE` until the transaction ends. `LOCK TABLE` would need a privilege
/// on all columns.
pub fn lock_columns(table: &str) -> String {
    format!("PREPARE thalweg_lock AS SELECT FROM {table}; DEALLOCATE thalweg_lock")
}

/// Converts `currentSchema`, a list of identifiers, to a list of literals.
fn search_path(schemas: &str) -> String {
    let mut is_quoted = false;
    let names = schemas.split(|character: char| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    });
    let literal = |name: &str| match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(quoted) => string(&quoted.replace("\"\"", "\"")),
        None => string(&name.to_ascii_lowercase()),
    };
    names.map(str::trim).map(literal).collect::<Vec<_>>().join(", ")
}

fn check_version(version: &str) -> DriverResult<()> {
    let numbers: Vec<u32> = version.split(['.', ' ']).map_while(|number| number.parse().ok()).collect();
    if numbers.len() < 2 || numbers[..] >= VERSION_MIN[..] {
        return Ok(());
    }
    let message = format!("the server has version {version}, and 9.4 or later is needed: upgrade it");
    Err(DriverError::new(ErrorKind::Permanent, message))
}

impl From<tokio_postgres::Error> for DriverError {
    fn from(error: tokio_postgres::Error) -> Self {
        if message(&error).starts_with(REFUSED_BY_POOL) {
            let advice = "; a pool such as PgBouncer refuses `options` in `url`: set them with `ALTER ROLE`";
            return Self::new(ErrorKind::Permanent, message(&error) + advice);
        }
        let io = error.source().and_then(|source| source.downcast_ref::<io::Error>());
        let kind = match error.code().map(SqlState::code) {
            Some(code) => kind_of(code),
            // Certificate errors arrive as `InvalidData` and are permanent.
            None if error.is_closed() || io.is_some_and(|io| io.kind() != io::ErrorKind::InvalidData) => {
                ErrorKind::Transient
            }
            None => ErrorKind::Permanent,
        };
        let advice = match error.code().map(SqlState::code) {
            Some("42P01") => "; a name with capitals needs double quotes in the `table-name` of `jdbc`",
            Some("42501") if message(&error).contains("affected by row-level security") => {
                "; to read all rows, the user needs `ALTER ROLE .. BYPASSRLS`"
            }
            Some("42P10") => "; give the declared primary key a unique index in the database",
            Some("428C9") => {
                "; to let the database fill the column, leave it out of the declared columns, \
                 or out of the `INSERT` if they are inferred"
            }
            None if message(&error).ends_with(" missing") => "; set the options `username` and `password`",
            _ => "",
        };
        Self::new(kind, message(&error) + advice)
    }
}

/// Classifies an SQLSTATE.
pub fn kind_of(code: &str) -> ErrorKind {
    match (code, code.get(..2)) {
        ("42501", _) => ErrorKind::Denied,
        ("42P01" | "3F000", _) => ErrorKind::NoTable,
        (_, Some("28")) => ErrorKind::Login,
        // Connection, rollback, resources, object state, operator intervention and system errors.
        (_, Some("08" | "40" | "53" | "55" | "57" | "58")) => ErrorKind::Transient,
        _ => ErrorKind::Permanent,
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

fn config(Server { url, timeout, .. }: &Server, schema: Option<&str>) -> Config {
    let mut config = Config::new();
    for (host, port) in &url.hosts {
        config.host(host).port(*port);
    }
    config
        .dbname(&url.database)
        .application_name(url.application_name.as_deref().unwrap_or("thalweg"))
        .connect_timeout(url.connect_timeout.unwrap_or(CONNECT_TIMEOUT))
        .keepalives_idle(KEEPALIVE_AFTER)
        .target_session_attrs(url.server_type.unwrap_or(TargetSessionAttrs::Any))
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
    let schema = schema.map(|schema| format!("-c search_path={}", schema.replace(' ', "\\ ")));
    let settings: Vec<String> = url.options.iter().cloned().chain(schema).collect();
    if !settings.is_empty() {
        config.options(settings.join(" "));
    }
    config
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemas_stay_names() {
        assert_eq!(search_path(r#"Shop, "A,""b", x';--"#), r#"'shop', 'A,"b', 'x'';--'"#);
    }

    #[test]
    fn only_old_servers_are_refused() {
        assert!(check_version("9.2.24").unwrap_err().message.contains("9.2.24"));
        for version in ["9.4.0", "15.3 (Debian 15.3-1)", "19beta1"] {
            check_version(version).unwrap();
        }
    }
}
