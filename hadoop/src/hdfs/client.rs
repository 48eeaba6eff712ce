//! What the readers and writers of one name service share: its NameNode, keys, and what is known of DataNodes.

use std::{
    fmt, io,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, SystemTime},
};

use hdfs_native::{ClientBuilder, HdfsError};
use prost::Message;
use thalweg_net::Backoff;
use tokio::{runtime::Handle, sync::OnceCell, time::Instant};

use super::{Result, cipher::FileKey, data_node::Connection, sasl, settings::Settings};
use crate::{
    conf::{self, Conf},
    impersonation::ProxyUser,
    kms::Kms,
    name_node::{NameNode, Service},
    proto::hdfs::{
        BaseHeaderProto, CipherSuiteProto, ClientOperationHeaderProto, DataEncryptionKeyProto,
        DatanodeInfoProto, ExtendedBlockProto, FileEncryptionInfoProto, FsServerDefaultsProto,
        GetDataEncryptionKeyResponseProto, LocatedBlockProto, RenewLeaseRequestProto,
        ReportBadBlocksRequestProto,
    },
    rpc,
    token::Token,
    user,
};

/// A live NameNode or DataNode responds within this time, even during garbage collection.
pub const CALL_TIMEOUT_MAX: Duration = Duration::from_secs(20);
/// As in Hadoop, so that a long-lived process notices when the cluster begins to encrypt transfers.
const DEFAULTS_LIFETIME: Duration = Duration::from_secs(3600);
/// A lease may be recovered by others after a minute.
const LEASE_INTERVAL: Duration = Duration::from_secs(20);
/// A DataNode closes an idle connection after 4 s.
const IDLE_MAX: Duration = Duration::from_secs(3);
const IDLE_CONNECTIONS_MAX: usize = 16;
/// A failed DataNode is avoided for at least this long, and for ten times the time that its failure has cost.
const AVOIDANCE_MIN: Duration = Duration::from_secs(10);

/// Opens and creates the files of one name service. It connects on first use.
#[derive(Clone)]
pub struct Client(pub(super) Arc<Shared>);

pub(super) struct Shared {
    pub settings: Settings,
    /// The holder of the lease on this client's open files.
    pub name: String,
    /// How long a failing step is retried.
    pub timeout: Duration,
    pub runtime: Handle,
    name_node: NameNode,
    /// How long one call may take.
    call_timeout: Duration,
    defaults: tokio::sync::Mutex<Option<(Instant, FsServerDefaultsProto)>>,
    kms: OnceCell<Option<Kms>>,
    transfer_key: Mutex<Option<DataEncryptionKeyProto>>,
    lease_renewed: Mutex<Instant>,
    avoided: Mutex<Vec<(DatanodeInfoProto, Instant)>>,
    idle: Mutex<Vec<(DatanodeInfoProto, Instant, Connection)>>,
}

impl Client {
    /// `runtime` drives the sockets and timers. This may wait for DNS.
    pub fn new(
        authority: &str,
        conf: &Conf,
        timeout: Duration,
        runtime: Handle,
    ) -> Result<Self, conf::Error> {
        Self::for_user(authority, conf, timeout, runtime, None)
    }

    /// Like [`Client::new`], for an impersonated user if one is given.
    pub fn for_user(
        authority: &str,
        conf: &Conf,
        timeout: Duration,
        runtime: Handle,
        user: Option<ProxyUser>,
    ) -> Result<Self, conf::Error> {
        let call_timeout = timeout.clamp(Duration::from_secs(1), CALL_TIMEOUT_MAX);
        let calls = rpc::Settings { call_timeout, retry_for: timeout, ..rpc::Settings::from_conf(conf)? };
        Ok(Self(Arc::new(Shared {
            settings: Settings::of(conf)?,
            name: format!("thalweg-{:016x}", rand::random::<u64>()),
            timeout,
            runtime,
            name_node: NameNode::new(authority, conf, calls).with_user(user),
            call_timeout,
            defaults: tokio::sync::Mutex::default(),
            kms: OnceCell::new(),
            transfer_key: Mutex::default(),
            lease_renewed: Mutex::new(Instant::now()),
            avoided: Mutex::default(),
            idle: Mutex::default(),
        })))
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(&self.0.name_node).finish()
    }
}

/// Returns the builder of an `hdfs-native` client that tries each NameNode once.
pub fn native_builder(authority: &str, conf: &Conf) -> Result<ClientBuilder, conf::Error> {
    let (service, settings) = (Service::new(authority, conf), Settings::of(conf)?);
    let is_passed = |(name, _): &(&str, String)| {
        // The crate asks an observer without `msync`, and would miss what was just committed. An observer sends
        // a plain client on to the active NameNode.
        !name.starts_with("dfs.client.failover.proxy.provider")
            // Hadoop's client prefers the pattern, which admits the NameNodes of other clusters.
            && *name != "dfs.namenode.kerberos.principal"
    };
    // The crate drops a NameNode whose id follows a space, and takes any spelling but `simple` for Kerberos.
    let ids = format!("dfs.ha.namenodes.{}", service.authority);
    let corrected = [
        (ids.as_str(), conf.list(&ids).join(",")),
        ("hadoop.security.authentication", if conf.is_secure() { "kerberos" } else { "simple" }.to_owned()),
        ("fs.permissions.umask-mode", format!("{:03o}", settings.umask)),
        ("dfs.client.failover.max.attempts", (service.addresses.len() - 1).to_string()),
    ];
    // The crate would read the files again, without their variables and includes.
    let builder = ClientBuilder::new().with_config_dir("/dev/null");
    // The crate heeds `HADOOP_PROXY_USER` only with Kerberos.
    let builder = match user::proxy() {
        Some(proxy) if !conf.is_secure() => builder.with_user(proxy),
        _ => builder,
    };
    let properties = conf.iter().filter(is_passed).chain(corrected);
    Ok(builder.with_config(properties).with_url(format!("hdfs://{}", service.authority)))
}

impl Shared {
    /// Polls a future so that its tasks, sockets and timers belong to the client's runtime.
    pub async fn run<T>(&self, step: impl Future<Output = T>) -> T {
        let mut step = pin!(step);
        std::future::poll_fn(|context| {
            let _entered = self.runtime.enter();
            step.as_mut().poll(context)
        })
        .await
    }

    /// Calls the NameNode, and waits for one that is in safe mode or has not yet heard of the previous block.
    pub async fn call<R: Message + Default>(&self, method: &str, request: &impl Message) -> Result<R> {
        let mut backoff = self.backoff();
        loop {
            let error = match self.name_node.call(method, request).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            let class = error.remote().map_or("", |exception| &exception.class);
            let passes = class.ends_with("SafeModeException") || class.ends_with("NotReplicatedYetException");
            if !(passes && backoff.try_wait().await) {
                return Err(from_rpc(error));
            }
        }
    }

    pub fn backoff(&self) -> Backoff {
        Backoff::new(Duration::from_millis(10), Duration::from_secs(2)).with_timeout(self.timeout)
    }

    pub async fn defaults(&self) -> Result<FsServerDefaultsProto> {
        let mut known = self.defaults.lock().await;
        match &*known {
            Some((since, defaults)) if since.elapsed() < DEFAULTS_LIFETIME => Ok(defaults.clone()),
            _ => {
                let defaults = self.name_node.defaults().await.map_err(from_rpc)?;
                Ok(known.insert((Instant::now(), defaults)).1.clone())
            }
        }
    }

    /// Asks the NameNode, in the background, to replace a replica whose checksums are wrong.
    pub fn report_corrupt(self: &Arc<Self>, block: &LocatedBlockProto, node: &DatanodeInfoProto) {
        let position = block.locs.iter().position(|known| known == node).unwrap_or(usize::MAX);
        let replica = LocatedBlockProto {
            locs: vec![node.clone()],
            storage_types: Vec::from_iter(block.storage_types.get(position).copied()),
            storage_ids: Vec::from_iter(block.storage_ids.get(position).cloned()),
            ..block.clone()
        };
        let (client, request) = (Arc::clone(self), ReportBadBlocksRequestProto { blocks: vec![replica] });
        self.runtime.spawn(async move {
            if let Err(error) = client.call::<()>("reportBadBlocks", &request).await {
                tracing::warn!(%error, "cannot report a corrupt replica to the NameNode");
            }
        });
    }

    /// Returns `native` if it can read or write an erasure-coded file.
    pub async fn check_striped<'a>(
        &self,
        native: Option<&'a hdfs_native::Client>,
        encryption: Option<&FileEncryptionInfoProto>,
    ) -> Result<&'a hdfs_native::Client> {
        let reason = match (native, self.transfer_key().await?) {
            (None, _) => "erasure coding is not supported with `security.impersonation.enabled`",
            _ if encryption.is_some() => "erasure coding within an encryption zone is not supported",
            // The crate prints the id without its sign.
            (_, Some(key)) if key.key_id < 0 => {
                "erasure coding with `dfs.encrypt.data.transfer` is not supported while the NameNode's keys have \
                 negative ids"
            }
            (Some(native), _) => return Ok(native),
        };
        let advice = "ask for a directory with replication (`hdfs ec -setPolicy -replicate`)";
        Err(HdfsError::UnsupportedFeature(format!("{reason}; {advice}")))
    }

    /// Renews the lease in the background, unless another file of this client has just done so.
    pub fn renew_lease(self: &Arc<Self>) {
        let mut renewed = locked(&self.lease_renewed);
        if renewed.elapsed() < LEASE_INTERVAL {
            return;
        }
        *renewed = Instant::now();
        let client = Arc::clone(self);
        self.runtime.spawn(async move {
            let request = RenewLeaseRequestProto { client_name: client.name.clone() };
            if let Err(error) = client.call::<()>("renewLease", &request).await {
                tracing::warn!(%error, "cannot renew the lease on open HDFS files");
            }
        });
    }

    /// Has the KMS decrypt the key of a file in an encryption zone.
    pub async fn file_key(&self, info: Option<&FileEncryptionInfoProto>) -> Result<Option<FileKey>> {
        let Some(info) = info else { return Ok(None) };
        let refused = |reason: &str| HdfsError::UnsupportedFeature(format!("its encryption zone {reason}"));
        if info.suite() != CipherSuiteProto::AesCtrNopadding {
            return Err(refused("has another cipher than AES; ask for a zone with `AES/CTR/NoPadding`"));
        }
        let kms = self.kms.get_or_try_init(|| self.name_node.kms()).await.map_err(from_rpc)?;
        let kms =
            kms.as_ref().ok_or_else(|| refused("has no KMS; set `hadoop.security.key.provider.path`"))?;
        let key = FileKey::new(kms.decrypt(info).await.map_err(from_rpc)?, info.iv.clone());
        key.map(Some).ok_or_else(|| refused("has a key that is not one of AES"))
    }

    pub fn header(&self, block: ExtendedBlockProto, token: &Token) -> ClientOperationHeaderProto {
        let base_header = BaseHeaderProto { block, token: token.clone() };
        ClientOperationHeaderProto { base_header, client_name: self.name.clone() }
    }

    pub fn address(&self, DatanodeInfoProto { id, .. }: &DatanodeInfoProto) -> String {
        let host = if self.settings.uses_host_names { &id.host_name } else { &id.ip_addr };
        format!("{host}:{}", id.xfer_port)
    }

    /// Connects and authenticates. The outer error is the NameNode's, and the inner one the DataNode's.
    pub async fn connect(&self, node: &DatanodeInfoProto, token: &Token) -> Result<io::Result<Connection>> {
        let key = self.transfer_key().await?;
        let limit = self.settings.socket_timeout().min(self.call_timeout);
        let connect = async {
            let mut connection = Connection::open(&self.address(node), limit).await?;
            // Only root can listen on a privileged port, which Hadoop takes as proof enough.
            let needs_proof = node.id.xfer_port >= 1024 && !token.identifier.is_empty();
            match (&key, &self.settings.protection) {
                // The DataNode may no longer know the key.
                (Some(key), _) => sasl::with_key(&mut connection, key)
                    .await
                    .inspect_err(|_| *locked(&self.transfer_key) = None)?,
                (None, Some(wanted)) if needs_proof => {
                    sasl::with_token(&mut connection, token, wanted).await?
                }
                _ => {}
            }
            connection.timeout = self.settings.chosen_socket_timeout.unwrap_or(limit);
            Ok(connection)
        };
        Ok(connect.await)
    }

    async fn transfer_key(&self) -> Result<Option<DataEncryptionKeyProto>> {
        if !self.defaults().await?.encrypt_data_transfer() {
            return Ok(None);
        }
        let expiry =
            |key: &DataEncryptionKeyProto| SystemTime::UNIX_EPOCH + Duration::from_millis(key.expiry_date);
        let known = locked(&self.transfer_key).clone();
        if let Some(key) = known.filter(|key| SystemTime::now() + CALL_TIMEOUT_MAX < expiry(key)) {
            return Ok(Some(key));
        }
        let response: GetDataEncryptionKeyResponseProto = self.call("getDataEncryptionKey", &()).await?;
        locked(&self.transfer_key).clone_from(&response.data_encryption_key);
        Ok(response.data_encryption_key)
    }

    /// Keeps a connection whose read has ended for the next read.
    pub fn release(&self, node: DatanodeInfoProto, connection: Connection) {
        let mut idle = locked(&self.idle);
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.remove(0);
        }
        idle.push((node, Instant::now(), connection));
    }

    pub fn take_idle(&self, node: &DatanodeInfoProto) -> Option<Connection> {
        let mut idle = locked(&self.idle);
        idle.retain(|(_, since, _)| since.elapsed() < IDLE_MAX);
        let position = idle.iter().rposition(|(known, ..)| known == node)?;
        Some(idle.remove(position).2)
    }

    pub fn describe(&self, node: &DatanodeInfoProto, reason: &io::Error) -> String {
        format!("DataNode `{}`: {reason}", self.address(node))
    }

    /// Notes the failure of a step with a DataNode that began at `since`.
    pub fn avoid(&self, node: &DatanodeInfoProto, since: Instant, reason: &io::Error) -> String {
        let failure = self.describe(node, reason);
        if !self.avoided().contains(node) {
            tracing::warn!("using other DataNodes after a failure of {failure}");
            let until = Instant::now() + AVOIDANCE_MIN.max(10 * since.elapsed());
            locked(&self.avoided).push((node.clone(), until));
        }
        failure
    }

    pub fn avoided(&self) -> Vec<DatanodeInfoProto> {
        let mut avoided = locked(&self.avoided);
        avoided.retain(|(_, until)| Instant::now() < *until);
        avoided.iter().map(|(node, _)| node.clone()).collect()
    }
}

fn from_rpc(error: rpc::Error) -> HdfsError {
    match error {
        rpc::Error::Remote(exception) => HdfsError::RPCError(exception.class, exception.message),
        rpc::Error::Unreachable { address, source } => {
            io::Error::new(source.kind(), format!("`{address}`: {source}")).into()
        }
        rpc::Error::Protocol { .. } => HdfsError::OperationFailed(error.to_string()),
        rpc::Error::Authentication { .. } => HdfsError::SASLError(error.to_string()),
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Gives up on a step of `hdfs-native`, which has no time limits of its own for some of them.
pub(super) async fn with_timeout<T>(limit: Duration, step: impl Future<Output = Result<T>>) -> Result<T> {
    let silent = |_| HdfsError::DataTransferError(format!("no answer within {} s", limit.as_secs()));
    tokio::time::timeout(limit, step).await.map_err(silent)?
}
