//! Asks ZooKeeper which master leads.
//!
//! Each master keeps a sequential node `json.info_N` with its `MasterInfo`, and the lowest `N` leads. Reading
//! that takes one short session and no watch: a lost subscription already says when to look again.

use std::net::Ipv4Addr;

use bytes::{Buf, BufMut, Bytes};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{
    address::{Address, Ensemble},
    connection::{Transport, within},
    error::{Error, ServerFailure, ServerFailures},
};
use crate::protocol::{Encoding, MasterInfo};

const CONTENDER: &str = "json.info_";
const SESSION_TIMEOUT_MS: i32 = 10_000;
/// ZooKeeper's own default limit is 1 MiB.
const PACKET_BYTES_MAX: u32 = 4 << 20;

// Operations and error codes of ZooKeeper's `ZooDefs` and `KeeperException`.
const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
const AUTHENTICATE: i32 = 100;
const CLOSE: i32 = -11;
const NO_NODE: i32 = -101;
const NO_AUTH: i32 = -102;
const AUTH_FAILED: i32 = -115;

/// Returns the leading master, according to the first server that names one.
pub(super) async fn leader(ensemble: &Ensemble, transport: &Transport) -> Result<Address, Error> {
    let mut failures = ServerFailures::default();
    for server in &ensemble.servers {
        match ask(server, ensemble, transport).await {
            Ok(leader) => return Ok(leader),
            Err(failure) => failures.note(&format!("zk://{server}"), failure)?,
        }
    }
    Err(failures.into_error())
}

async fn ask(server: &Address, ensemble: &Ensemble, transport: &Transport) -> Result<Address, ServerFailure> {
    let mut session = within(transport.connect_timeout, Session::open(server)).await?;
    let leader = within(transport.answer_timeout, session.leader(ensemble)).await;
    // Without this the session would only expire a little later.
    within(transport.connect_timeout, session.request(CLOSE, &[])).await.ok();
    leader
}

struct Session {
    stream: TcpStream,
    /// Numbers the requests.
    xid: i32,
}

impl Session {
    async fn open(server: &Address) -> Result<Self, ServerFailure> {
        let stream =
            TcpStream::connect((server.host.as_str(), server.port)).await.map_err(ServerFailure::io)?;
        stream.set_nodelay(true).map_err(ServerFailure::io)?;
        let (version, last_zxid, session_id, password, read_only) = (0, 0, 0, [0; 16], 0);
        let mut hello = Vec::new();
        hello.put_i32(version);
        hello.put_i64(last_zxid);
        hello.put_i32(SESSION_TIMEOUT_MS);
        hello.put_i64(session_id);
        hello.extend(with_length(&password));
        hello.put_u8(read_only);
        let mut session = Self { stream, xid: 0 };
        session.exchange(&hello).await?;
        Ok(session)
    }

    async fn leader(&mut self, ensemble: &Ensemble) -> Result<Address, ServerFailure> {
        let Ensemble { path, digest, .. } = ensemble;
        if let Some(digest) = digest {
            let login = [vec![0; 4], with_length(b"digest"), with_length(digest.0.as_bytes())].concat();
            self.request(AUTHENTICATE, &login).await?;
        }
        let Some(children) = self.read(GET_CHILDREN, path).await? else {
            return Err(ServerFailure::Unavailable(format!("it has no path `{path}`")));
        };
        for name in contenders(children)? {
            // A node that has gone since was that of a master which has ended.
            if let Some(mut node) = self.read(GET_DATA, &format!("{path}/{name}")).await? {
                let master = Encoding::Json.decode(&take_buffer(&mut node)?).ok().and_then(address_of);
                return master.ok_or_else(|| {
                    ServerFailure::Unavailable(format!("`{path}/{name}` does not describe a master"))
                });
            }
        }
        Err(ServerFailure::Unavailable(format!("no master has registered under `{path}`")))
    }

    async fn read(&mut self, operation: i32, path: &str) -> Result<Option<Bytes>, ServerFailure> {
        let no_watch = vec![0];
        self.request(operation, &[with_length(path.as_bytes()), no_watch].concat()).await
    }

    /// Returns the body of the reply, or `None` if the node does not exist.
    async fn request(&mut self, operation: i32, body: &[u8]) -> Result<Option<Bytes>, ServerFailure> {
        self.xid += 1;
        let request = [&self.xid.to_be_bytes(), &operation.to_be_bytes(), body].concat();
        let mut reply = self.exchange(&request).await?;
        let (Ok(xid), Ok(_zxid), Ok(code)) = (reply.try_get_i32(), reply.try_get_i64(), reply.try_get_i32())
        else {
            return Err(not_zookeeper());
        };
        match code {
            _ if xid != self.xid => Err(not_zookeeper()),
            0 => Ok(Some(reply)),
            NO_NODE => Ok(None),
            NO_AUTH | AUTH_FAILED => Err(ServerFailure::Final(Error::Settings(
                "ZooKeeper does not let this client read the masters' path; put a login that may into \
                 `mesos.master`, as in `zk://user:password@host:port/path`"
                    .into(),
            ))),
            _ => Err(ServerFailure::Unavailable(format!("it answers with error {code}"))),
        }
    }

    async fn exchange(&mut self, packet: &[u8]) -> Result<Bytes, ServerFailure> {
        self.stream.write_all(&with_length(packet)).await.map_err(ServerFailure::io)?;
        // A server without a quorum hangs up.
        let length =
            self.stream.read_u32().await.map_err(|_| ServerFailure::Unavailable("it hangs up".into()))?;
        if length > PACKET_BYTES_MAX {
            return Err(not_zookeeper());
        }
        let mut reply = vec![0; length as usize];
        self.stream.read_exact(&mut reply).await.map_err(ServerFailure::io)?;
        Ok(reply.into())
    }
}

/// Returns the masters' nodes, the leader's first. The path also holds `log_replicas`.
fn contenders(mut children: Bytes) -> Result<Vec<String>, ServerFailure> {
    let mut contenders = Vec::new();
    for _ in 0..children.try_get_i32().map_err(|_| not_zookeeper())? {
        let name = String::from_utf8_lossy(&take_buffer(&mut children)?).into_owned();
        let sequence = name.strip_prefix(CONTENDER).and_then(|digits| digits.parse::<i64>().ok());
        contenders.extend(sequence.map(|sequence| (sequence, name)));
    }
    contenders.sort();
    Ok(contenders.into_iter().map(|(_, name)| name).collect())
}

/// Prefers the host name, as a redirect does and a certificate needs.
fn address_of(master: MasterInfo) -> Option<Address> {
    let address = master.address.unwrap_or_default();
    let port = if address.port == 0 { master.port.try_into().ok()? } else { address.port.try_into().ok()? };
    let packed = (master.ip != 0).then(|| Ipv4Addr::from(master.ip.to_le_bytes()).to_string());
    let mut hosts = [address.hostname, master.hostname, address.ip, packed].into_iter().flatten();
    let host = hosts.find(|host| !host.is_empty() && host.bytes().all(|byte| byte.is_ascii_graphic()))?;
    (port != 0).then_some(Address { host, port })
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

/// Takes a string or a buffer. A negative length means null.
fn take_buffer(reply: &mut Bytes) -> Result<Bytes, ServerFailure> {
    let length = reply.try_get_i32().map_err(|_| not_zookeeper())?.try_into().unwrap_or(0);
    if length > reply.len() {
        return Err(not_zookeeper());
    }
    Ok(reply.split_to(length))
}

fn not_zookeeper() -> ServerFailure {
    ServerFailure::Unavailable("it does not answer as ZooKeeper does".into())
}
