//! An authenticated connection, which makes one call at a time.

use std::{io, time::Duration};

use thalweg_hadoop::{rpc::sasl::Fault, user};
use tokio::time::{Instant, timeout};

use crate::{
    authentication::authenticate,
    protocol::{self, CALL, EXCEPTION, Message, REPLY},
    settings::Settings,
    transport::Transport,
    value::Struct,
};

/// A firewall may drop an idle connection without notice, and a call on it would wait for its whole timeout.
const IDLE_TIME_MAX: Duration = Duration::from_secs(60);

pub struct Connection {
    pub address: String,
    transport: Transport,
    sequence: i32,
    last_call: Instant,
}

impl Connection {
    pub async fn open(address: &str, settings: &Settings) -> Result<Self, Fault> {
        within(settings.connect_timeout, async {
            let mut transport = Transport::open(address).await?;
            match &settings.kerberos {
                Some(kerberos) => {
                    authenticate(&mut transport, kerberos, settings.user.as_ref(), address).await?
                }
                None => transport.is_framed = settings.is_framed,
            }
            let mut connection =
                Self { address: address.to_owned(), transport, sequence: 0, last_call: Instant::now() };
            if settings.kerberos.is_none() && (settings.sets_ugi || settings.user.is_some()) {
                let name = settings.user.as_ref().map_or_else(user::name, |user| user.name.clone());
                let arguments = Struct::new().with(1, &name).with::<[String]>(2, &[]);
                let answer = connection.call("set_ugi", &arguments, settings.connect_timeout).await?;
                // After an exception the server acts as itself. Hive's client ignores that.
                let has_thrown = answer.kind == EXCEPTION || answer.body.0.keys().any(|id| *id > 0);
                if settings.user.is_some() && (has_thrown || connection.ignores_ugi(settings).await?) {
                    let advice = "set `hive.metastore.execute.setugi` on the server";
                    return Err(Fault::Authentication(format!("it does not act as `{name}`; {advice}")));
                }
            }
            Ok(connection)
        })
        .await
    }

    /// A server without this setting still answers `set_ugi` with success. One that does not tell is not trusted.
    async fn ignores_ugi(&mut self, settings: &Settings) -> Result<bool, Fault> {
        let arguments = Struct::new().with(1, "hive.metastore.execute.setugi").with(2, "true");
        let answer = self.call("get_config_value", &arguments, settings.connect_timeout).await?;
        Ok(!answer.body.into_field::<String>(0).trim().eq_ignore_ascii_case("true"))
    }

    /// Prepares an idle connection for another call, or closes it if it may be broken.
    pub fn reuse(self) -> Option<Self> {
        let is_recent = self.last_call.elapsed() < IDLE_TIME_MAX;
        Some(Self { transport: self.transport.reuse().filter(|_| is_recent)?, ..self })
    }

    /// Returns the server's reply or exception. After a fault, the connection is of no further use.
    pub async fn call(
        &mut self,
        method: &str,
        arguments: &Struct,
        limit: Duration,
    ) -> Result<Message, Fault> {
        (self.sequence, self.last_call) = (self.sequence.wrapping_add(1), Instant::now());
        within(limit, async {
            self.transport.send(&protocol::encode(CALL, method, self.sequence, arguments)).await?;
            let answer = protocol::read(&mut self.transport).await?;
            match answer.kind {
                REPLY | EXCEPTION if answer.method == method && answer.sequence == self.sequence => {
                    Ok(answer)
                }
                _ => Err(Fault::Protocol(format!("it is not the answer to `{method}`"))),
            }
        })
        .await
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = Result<T, Fault>>) -> Result<T, Fault> {
    let late = |_| Fault::Io(io::ErrorKind::TimedOut, format!("no answer within {} s", limit.as_secs_f64()));
    timeout(limit, work).await.map_err(late)?
}
