//! Takes a request to whichever master leads: the last one that did, one from the list or from ZooKeeper,
//! or the one that any of these redirects to.

use std::{fmt, sync::Arc, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use http::{HeaderValue, Response, header};
use hyper::body::Incoming;
use parking_lot::Mutex;

use super::{
    address::{Address, Masters},
    connection::{Connection, Transport},
    error::{Error, ServerFailure, ServerFailures, excerpt},
    tls, zookeeper,
};
use crate::protocol::Encoding;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
/// One is enough, unless the leader changes meanwhile.
const REDIRECTS_MAX: usize = 4;

/// How to reach the masters.
#[derive(Clone, Default)]
pub struct Settings {
    /// The value of `mesos.master`, which may hold a ZooKeeper password.
    pub master: String,
    pub credential: Option<Credential>,
    pub encoding: Encoding,
    /// `https://` in `master` turns it on too, and so does `ca_pem`.
    pub tls: bool,
    /// The text of the CAs to trust instead of those of the system.
    pub ca_pem: Option<String>,
}

/// A login for Basic authentication.
#[derive(Clone)]
pub struct Credential {
    pub principal: String,
    pub secret: String,
}

/// A client of one Mesos cluster. Its clones share what they learn about the leader.
#[derive(Clone)]
pub struct Client {
    masters: Arc<Masters>,
    pub(super) transport: Transport,
    last_leader: Arc<Mutex<Option<Address>>>,
}

/// One search for the leader, in which no server is asked twice.
struct Round<'a, F> {
    transport: &'a Transport,
    path: &'static str,
    body: Bytes,
    read: F,
    asked: Vec<Address>,
    failures: ServerFailures,
}

impl Client {
    /// Checks the settings. It contacts nobody.
    pub fn new(settings: Settings) -> Result<Self, Error> {
        let (masters, https) = Masters::parse(&settings.master)?;
        let ca_pem = settings.ca_pem.as_deref();
        let transport = Transport {
            encoding: settings.encoding,
            authorization: settings.credential.as_ref().map(Credential::header).transpose()?,
            tls: (https || settings.tls || ca_pem.is_some()).then(|| tls::connector(ca_pem)).transpose()?,
            connect_timeout: CONNECT_TIMEOUT,
            answer_timeout: ANSWER_TIMEOUT,
        };
        Ok(Self { masters: Arc::new(masters), transport, last_leader: Arc::default() })
    }

    /// Posts to one master after another, until `read` takes an answer that is no redirect.
    pub(super) async fn ask_leader<T, Reading: Future<Output = Result<T, ServerFailure>>>(
        &self,
        path: &'static str,
        body: Vec<u8>,
        read: impl Fn(Connection, Response<Incoming>) -> Reading,
    ) -> Result<T, Error> {
        let (transport, body) = (&self.transport, body.into());
        let mut round =
            Round { transport, path, body, read, asked: Vec::new(), failures: ServerFailures::default() };
        let last_leader = self.last_leader.lock().take();
        let mut found = round.ask_each(last_leader.as_slice()).await?;
        if found.is_none() {
            found = round.ask_each(&self.candidates().await?).await?;
        }
        let Some(answer) = found else { return Err(round.failures.into_error()) };
        *self.last_leader.lock() = round.asked.pop();
        Ok(answer)
    }

    async fn candidates(&self) -> Result<Vec<Address>, Error> {
        match &*self.masters {
            Masters::Listed(masters) => Ok(masters.clone()),
            Masters::Elected(ensemble) => Ok(vec![zookeeper::leader(ensemble, &self.transport).await?]),
        }
    }
}

impl<T, F, Reading> Round<'_, F>
where
    F: Fn(Connection, Response<Incoming>) -> Reading,
    Reading: Future<Output = Result<T, ServerFailure>>,
{
    async fn ask_each(&mut self, masters: &[Address]) -> Result<Option<T>, Error> {
        for master in masters {
            if self.asked.contains(master) {
                continue;
            }
            match self.follow(master.clone()).await {
                Ok(answer) => return Ok(Some(answer)),
                Err(failure) => self.failures.note(self.asked.last().unwrap_or(master), failure)?,
            }
        }
        Ok(None)
    }

    async fn follow(&mut self, mut master: Address) -> Result<T, ServerFailure> {
        let start = self.asked.len();
        loop {
            self.asked.push(master.clone());
            let mut connection = Connection::open(&master, self.transport).await?;
            let response = connection.post(self.path, None, self.body.clone()).await?;
            if !matches!(response.status().as_u16(), 307 | 308) {
                return (self.read)(connection, response).await;
            }
            let location = response.headers().get(header::LOCATION).and_then(|value| value.to_str().ok());
            let location = location.unwrap_or_default();
            master = Address::of_location(location)
                .ok_or_else(|| connection.not_mesos(&format!("it redirects to `{}`", excerpt(location))))?;
            let chain = &self.asked[start..];
            if chain.contains(&master) || chain.len() > REDIRECTS_MAX {
                return Err(ServerFailure::Unavailable(
                    "the masters redirect to each other without end".into(),
                ));
            }
            if self.asked.contains(&master) {
                return Err(ServerFailure::Unavailable(format!("it redirects to `{master}`")));
            }
        }
    }
}

impl Credential {
    fn header(&self) -> Result<HeaderValue, Error> {
        // The master splits at every colon, and would only say that the login is wrong.
        for (option, value) in [("principal", &self.principal), ("secret", &self.secret)] {
            if value.contains(':') {
                return Err(Error::Settings(format!(
                    "`mesos.resourcemanager.framework.{option}` contains a colon, which Mesos cannot read in a \
                     login; ask the operator for one without"
                )));
            }
        }
        let login = BASE64_STANDARD.encode(format!("{}:{}", self.principal, self.secret));
        let mut header =
            HeaderValue::try_from(format!("Basic {login}")).expect("base64 is valid in a header");
        header.set_sensitive(true);
        Ok(header)
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Credential").field("principal", &self.principal).finish_non_exhaustive()
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let masters = Masters::parse(&self.master);
        f.debug_struct("Settings").field("masters", &masters).finish_non_exhaustive()
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Client").field("masters", &self.masters).finish_non_exhaustive()
    }
}
