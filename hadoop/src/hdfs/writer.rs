//! Creates a file, and cuts its content into blocks and packets.
//!
//! A task of its own does the writing, because an idle file needs heartbeats and a lease too.

use std::{io, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use hdfs_native::{HdfsError, WriteOptions};
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, MissedTickBehavior, interval_at},
};

use super::{
    Result,
    cipher::Cipher,
    client::{Client, Shared, with_timeout},
    pipeline::{Failure, OpenFile, Pipeline},
};
use crate::proto::hdfs::{
    CompleteRequestProto, CompleteResponseProto, CreateRequestProto, CreateResponseProto, DeleteRequestProto,
    ErasureCodingPolicyProto, ExtendedBlockProto, FsPermissionProto,
};

const PACKET_BYTES: usize = 64 << 10;
const CREATE_OR_OVERWRITE: u32 = 0b11;
const ENCRYPTION_ZONES_VERSION: i32 = 2;

/// How to create a file. An existing one is replaced.
#[derive(Debug, Clone, Copy)]
pub struct CreateOptions {
    /// The permission bits, before the umask or a default ACL takes some away.
    pub mode: u32,
    /// Overrides `dfs.replication`.
    pub replication: Option<u32>,
    pub creates_parents: bool,
}

/// A file that is open for writing. Dropping it closes the file in the background.
pub struct FileWriter {
    /// `None` once the file is being closed.
    content: Option<mpsc::Sender<Bytes>>,
    /// `None` once its outcome has been returned.
    task: Option<JoinHandle<Result<()>>>,
}

impl Client {
    /// Creates a file. `native` is a client of the same name service and user, for erasure coding.
    pub fn create<'a>(
        &'a self,
        native: Option<&'a hdfs_native::Client>,
        path: &'a str,
        options: CreateOptions,
    ) -> BoxFuture<'a, Result<FileWriter>> {
        Box::pin(self.0.run(async move {
            let (content, receiver) = mpsc::channel(1);
            let task = Some(tokio::spawn(create(&self.0, native, path, options, receiver).await?));
            Ok(FileWriter { content: Some(content), task })
        }))
    }
}

impl FileWriter {
    /// Appends bytes. A later call may be the one that reports a failure to write them.
    pub async fn write(&mut self, bytes: Bytes) -> Result<()> {
        match &self.content {
            Some(content) if content.send(bytes).await.is_ok() => Ok(()),
            _ => self.close().await.and(Err(closed())),
        }
    }

    /// Returns when the DataNodes have the content on their disks, and the NameNode has closed the file.
    pub async fn close(&mut self) -> Result<()> {
        self.content = None;
        let outcome = self.task.as_mut().ok_or_else(closed)?.await;
        self.task = None;
        outcome.map_err(io::Error::from)?
    }
}

fn closed() -> HdfsError {
    HdfsError::OperationFailed("the file is closed".to_owned())
}

/// Creates the file, and returns the work of writing and closing it.
async fn create(
    client: &Arc<Shared>,
    native: Option<&hdfs_native::Client>,
    path: &str,
    options: CreateOptions,
    content: mpsc::Receiver<Bytes>,
) -> Result<BoxFuture<'static, Result<()>>> {
    let (settings, defaults) = (&client.settings, client.defaults().await?);
    let replication = options.replication.or(settings.replication).unwrap_or(defaults.replication);
    let block_bytes = settings.block_bytes.unwrap_or(defaults.block_size);
    if !block_bytes.is_multiple_of(settings.checksum.chunk_bytes() as u64) {
        return Err(HdfsError::InvalidArgument(format!(
            "`dfs.blocksize` is {block_bytes}, but must be a multiple of `dfs.bytes-per-checksum`, which is {}",
            settings.checksum.chunk_bytes()
        )));
    }
    let request = CreateRequestProto {
        src: path.to_owned(),
        masked: FsPermissionProto { perm: options.mode & !settings.umask },
        unmasked: Some(FsPermissionProto { perm: options.mode }),
        client_name: client.name.clone(),
        create_flag: CREATE_OR_OVERWRITE,
        create_parent: options.creates_parents,
        replication,
        block_size: block_bytes,
        crypto_protocol_version: vec![ENCRYPTION_ZONES_VERSION],
    };
    let status = client.call::<CreateResponseProto>("create", &request).await?.fs.unwrap_or_default();
    let prepare = async {
        let writing: BoxFuture<'static, _> = match (&status.ec_policy, &status.file_encryption_info) {
            (Some(policy), info) => {
                let native = client.check_striped(native, info.as_ref()).await?;
                check_codec(policy)?;
                let options = WriteOptions::default().overwrite(true).permission(options.mode);
                Box::pin(write_striped(native.create(path, options).await?, content, client.timeout))
            }
            (None, info) => {
                let cipher = client.file_key(info.as_ref()).await?.map(|key| key.at(0));
                let (client, path) = (Arc::clone(client), path.to_owned());
                let file = OpenFile { client, path, id: status.file_id, replication, block_bytes };
                Box::pin(write_replicated(file, content, cipher))
            }
        };
        Ok(writing)
    };
    let prepared = prepare.await;
    if prepared.is_err() {
        let request = DeleteRequestProto { src: path.to_owned(), recursive: false };
        let _best_effort = client.call::<()>("delete", &request).await;
    }
    prepared
}

/// `hdfs-native` computes Reed-Solomon parity under every codec, and a lost DataNode would corrupt the file.
fn check_codec(policy: &ErasureCodingPolicyProto) -> Result<()> {
    // The NameNode sends only the id of a built-in policy.
    let codec = match (&policy.schema, policy.id) {
        (Some(schema), _) => &schema.codec_name,
        (None, 1 | 2 | 5) => "rs",
        (None, 3) => "rs-legacy",
        (None, 4) => "xor",
        (None, _) => "unknown",
    };
    if codec == "rs" {
        return Ok(());
    }
    Err(HdfsError::UnsupportedFeature(format!(
        "its directory has an erasure coding policy with the codec `{codec}`, and only `rs` can be written; ask for \
         a policy such as RS-6-3-1024k, or for replication (`hdfs ec -setPolicy`)"
    )))
}

async fn write_striped(
    mut file: hdfs_native::file::FileWriter,
    mut content: mpsc::Receiver<Bytes>,
    limit: Duration,
) -> Result<()> {
    while let Some(mut bytes) = content.recv().await {
        while !bytes.is_empty() {
            with_timeout(limit, file.write_bytes(bytes.split_to(bytes.len().min(1 << 20)))).await?;
        }
    }
    with_timeout(limit, file.close()).await
}

async fn write_replicated(
    file: OpenFile,
    mut content: mpsc::Receiver<Bytes>,
    cipher: Option<Cipher>,
) -> Result<()> {
    let period = (file.client.settings.socket_timeout() / 3).min(Duration::from_secs(10));
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut blocks = Blocks { file: &file, cipher, partial: BytesMut::new(), current: None, previous: None };
    loop {
        tokio::select! {
            bytes = content.recv() => match bytes {
                Some(bytes) => blocks.write(bytes).await?,
                None => return blocks.close().await,
            },
            received = acknowledgement(&mut blocks.current) => {
                if let Some(pipeline) = &mut blocks.current {
                    pipeline.recover_if_failed(received).await?;
                }
            }
            _ = ticks.tick() => {
                file.client.renew_lease();
                if let Some(pipeline) = &mut blocks.current {
                    pipeline.send_heartbeat().await?;
                }
            }
        }
    }
}

async fn acknowledgement(pipeline: &mut Option<Pipeline<'_>>) -> Result<(), Failure> {
    match pipeline {
        Some(pipeline) => pipeline.receive_acknowledgement().await,
        None => std::future::pending().await,
    }
}

struct Blocks<'a> {
    file: &'a OpenFile,
    cipher: Option<Cipher>,
    /// The start of the next packet.
    partial: BytesMut,
    current: Option<Pipeline<'a>>,
    previous: Option<ExtendedBlockProto>,
}

impl Blocks<'_> {
    async fn write(&mut self, mut bytes: Bytes) -> Result<()> {
        let chunk_bytes = self.file.client.settings.checksum.chunk_bytes();
        let full_bytes = (PACKET_BYTES / chunk_bytes).max(1) * chunk_bytes;
        while !bytes.is_empty() {
            let room = self.file.block_bytes - self.current.as_ref().map_or(0, |block| block.sent_bytes);
            let packet_bytes = room.min(full_bytes as u64) as usize;
            self.partial
                .extend_from_slice(&bytes.split_to(bytes.len().min(packet_bytes - self.partial.len())));
            if self.partial.len() == packet_bytes {
                self.send_partial().await?;
            }
        }
        Ok(())
    }

    async fn send_partial(&mut self) -> Result<()> {
        let mut data = std::mem::take(&mut self.partial);
        if let Some(cipher) = &mut self.cipher {
            cipher.apply(&mut data);
        }
        let mut pipeline = match self.current.take() {
            Some(pipeline) => pipeline,
            None => Pipeline::open(self.file, self.previous.take()).await?,
        };
        pipeline.send(data.freeze()).await?;
        if pipeline.sent_bytes == self.file.block_bytes {
            self.previous = Some(pipeline.close().await?);
        } else {
            self.current = Some(pipeline);
        }
        Ok(())
    }

    async fn close(mut self) -> Result<()> {
        if !self.partial.is_empty() {
            self.send_partial().await?;
        }
        let last = match self.current {
            Some(pipeline) => Some(pipeline.close().await?),
            None => self.previous,
        };
        let OpenFile { client, path, id, .. } = self.file;
        let request =
            CompleteRequestProto { src: path.clone(), client_name: client.name.clone(), last, file_id: *id };
        let mut backoff = client.backoff();
        while !client.call::<CompleteResponseProto>("complete", &request).await?.result {
            if !backoff.try_wait().await {
                let reason = "the DataNodes have not reported the file's last block to the NameNode in time";
                return Err(HdfsError::DataTransferError(reason.to_owned()));
            }
        }
        Ok(())
    }
}
