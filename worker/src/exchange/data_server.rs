//! The data port, which serves this worker's result partitions to other workers.
//!
//! Each channel has its own `ChannelSender` task, which sends only as much as the consumer has granted credit
//! for. A slow consumer therefore does not block other channels on the same connection.
//!
//! The batches of a queue are encoded on the compute runtime. Sockets and shuffle files are served on the
//! runtime that starts the server, so that a consumer does not wait for this worker's busy tasks.

use std::{collections::HashMap, io, net::SocketAddr, pin::pin, sync::Arc};

use futures::{TryStreamExt as _, stream};
use thalweg_rpc::{Security, security::DataStream};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader},
    net::TcpListener,
    runtime::Handle,
    sync::{Semaphore, mpsc, watch},
    task::JoinSet,
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    block::{BlockEncoder, EncodedBlock},
    connection::{self, Outgoing},
    credit::RowCredit,
    fetch_failed::FetchFailed,
    frame::{ChannelId, FetchRequest, Frame, OpenRequest, Role},
    partition_store::{PartitionStore, chain},
    subpartition_queue::{Item, QueueReader},
};

/// The capacity of a connection's outgoing frame queue, which all its channels share.
const OUTGOING_FRAMES_MAX: usize = 8;
/// The maximum number of concurrent handshakes. Each times out after a few seconds, and further connections
/// wait. This is far below the usual limit of 1,024 file descriptors, so that tasks can still open files.
const HANDSHAKES_MAX: usize = 256;
/// The maximum number of open channels per connection.
const CHANNELS_MAX: usize = 1 << 16;

/// Serves a data port until it is dropped.
pub struct DataServer {
    _accept: AbortOnDropHandle<()>,
}

impl DataServer {
    /// Starts accepting connections. Must be called on the runtime that should serve the sockets.
    pub fn start(
        listener: TcpListener,
        store: Arc<PartitionStore>,
        compute: Handle,
        security: Security,
    ) -> Self {
        Self { _accept: AbortOnDropHandle::new(tokio::spawn(accept(listener, store, compute, security))) }
    }
}

async fn accept(listener: TcpListener, store: Arc<PartitionStore>, compute: Handle, security: Security) {
    let handshakes = Arc::new(Semaphore::new(HANDSHAKES_MAX));
    let mut connections = JoinSet::new();
    loop {
        // The semaphore is never closed.
        let permit = Arc::clone(&handshakes).acquire_owned().await;
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => {
                    let (store, compute, security) = (Arc::clone(&store), compute.clone(), security.clone());
                    connections.spawn(async move {
                        let stream = security.accept_data(stream).await;
                        drop(permit);
                        match stream {
                            Ok(stream) => serve_opened(stream, peer, store, compute).await,
                            Err(error) => {
                                tracing::warn!(%peer, why = chain(&error), "refused a data connection");
                            }
                        }
                    });
                }
                Err(error) => {
                    // Usually the process is out of file descriptors. Wait for some connections to close.
                    tracing::warn!(%error, "cannot accept a data connection");
                    tokio::time::sleep(connection::CONNECT_TIMEOUT / 100).await;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

async fn serve_opened(stream: DataStream, peer: SocketAddr, store: Arc<PartitionStore>, compute: Handle) {
    let served = match stream {
        DataStream::Plain(stream) => {
            let (read, write) = stream.into_split();
            serve(read, write, store, compute).await
        }
        DataStream::Tls(stream) => {
            let (read, write) = tokio::io::split(stream);
            serve(read, write, store, compute).await
        }
    };
    if let Err(error) = served {
        tracing::debug!(%peer, %error, "a data connection broke");
    }
}

/// An open channel. Dropping it aborts its sender.
struct Channel {
    credit: Arc<Semaphore>,
    /// Shuffle files need none.
    row_credit: Option<watch::Sender<Option<RowCredit>>>,
    _sending: AbortOnDropHandle<()>,
}

async fn serve(
    mut read: impl AsyncRead + Unpin,
    mut write: impl AsyncWrite + Send + Unpin + 'static,
    store: Arc<PartitionStore>,
    compute: Handle,
) -> io::Result<()> {
    connection::greet(&mut read, &mut write).await?;
    let (sender, mut receiver) = mpsc::channel(OUTGOING_FRAMES_MAX);
    let frames = stream::poll_fn(move |context| receiver.poll_recv(context));
    let mut writing = AbortOnDropHandle::new(tokio::spawn(connection::write_frames(write, frames)));
    let mut read = BufReader::new(read);
    let mut channels = HashMap::<ChannelId, Channel>::new();
    let channel_sender = |channel, window_bytes| ChannelSender {
        channel,
        window_bytes,
        credit: Arc::new(Semaphore::new(window_bytes as usize)),
        frames: sender.clone(),
        store: Arc::clone(&store),
    };
    loop {
        let frame = tokio::select! {
            frame = connection::read_frame(&mut read, Role::Producer) => frame?,
            result = &mut writing => return result.unwrap_or(Ok(())),
        };
        match frame {
            None => return Ok(()),
            Some(Frame::Open(id, _) | Frame::Fetch(id, _)) if channels.contains_key(&id) => {
                return Err(protocol_error("a channel was opened twice"));
            }
            Some(Frame::Open(..) | Frame::Fetch(..)) if channels.len() >= CHANNELS_MAX => {
                return Err(protocol_error("too many channels"));
            }
            Some(Frame::Open(id, request)) => {
                let sender = channel_sender(id, request.window_bytes);
                let credit = Arc::clone(&sender.credit);
                let (row_credit, row_credits) = watch::channel(None);
                let sending = compute
                    .spawn(async move { sender.end(sender.send_queue(request, row_credits).await).await });
                channels.insert(
                    id,
                    Channel {
                        credit,
                        row_credit: Some(row_credit),
                        _sending: AbortOnDropHandle::new(sending),
                    },
                );
            }
            Some(Frame::Fetch(id, request)) => {
                let sender = channel_sender(id, request.window_bytes);
                let credit = Arc::clone(&sender.credit);
                let sending = tokio::spawn(async move { sender.end(sender.send_files(request).await).await });
                channels.insert(
                    id,
                    Channel { credit, row_credit: None, _sending: AbortOnDropHandle::new(sending) },
                );
            }
            Some(Frame::Credit(id, bytes)) => {
                if let Some(channel) = channels.get(&id) {
                    let bytes = bytes as usize;
                    if channel.credit.available_permits() + bytes > u32::MAX as usize {
                        return Err(protocol_error("a channel was given more credit than it took"));
                    }
                    channel.credit.add_permits(bytes);
                }
            }
            Some(Frame::RowCredit(id, credit)) => {
                if let Some(Channel { row_credit: Some(row_credit), .. }) = channels.get(&id) {
                    row_credit.send_replace(Some(credit));
                }
            }
            Some(Frame::Close(id)) => {
                channels.remove(&id);
            }
            Some(frame) => {
                return Err(protocol_error(&format!("a producer received the unexpected frame {frame:?}")));
            }
        }
    }
}

fn protocol_error(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Sends one channel's rows as frames, as fast as the consumer grants credit.
struct ChannelSender {
    channel: ChannelId,
    window_bytes: u32,
    credit: Arc<Semaphore>,
    frames: mpsc::Sender<Outgoing>,
    store: Arc<PartitionStore>,
}

impl ChannelSender {
    async fn end(&self, sent: Result<(), FetchFailed>) {
        let last = match sent {
            Ok(()) => Frame::End(self.channel),
            Err(failed) => Frame::Failed(self.channel, failed),
        };
        self.send(last.into()).await;
    }

    async fn send_queue(
        &self,
        request: OpenRequest,
        mut row_credits: watch::Receiver<Option<RowCredit>>,
    ) -> Result<(), FetchFailed> {
        let queue = self.store.take(&request).await?;
        let producer = queue.credits().clone();
        let mut sending = pin!(self.send_items(queue));
        loop {
            tokio::select! {
                sent = &mut sending => {
                    return sent.map_err(|why| FetchFailed { partition: request.partition, why });
                }
                Ok(()) = row_credits.changed() => {
                    producer.send_replace(*row_credits.borrow());
                }
            }
        }
    }

    async fn send_items(&self, mut queue: QueueReader) -> Result<(), String> {
        let mut encoder = None;
        loop {
            let queued = match queue.next().await {
                Some(Item::Batch(queued)) => queued,
                Some(Item::Signal(signal, _)) => {
                    self.send(Frame::Signal(self.channel, signal).into()).await;
                    continue;
                }
                Some(Item::End) => return Ok(()),
                Some(Item::Failed(why)) => return Err(why),
                None => return Err("its task ended without completing it".to_owned()),
            };
            let encoder = match &mut encoder {
                Some(encoder) => encoder,
                None => encoder.insert(BlockEncoder::plain(&queued.batch.schema()).map_err(|e| chain(&e))?),
            };
            let mut blocks =
                encoder.encode(&queued.batch).map_err(|error| chain(&error))?.into_iter().peekable();
            let mut held = Some(queued.held);
            while let Some(block) = blocks.next() {
                self.take_credit(block.bytes).await;
                let held = if blocks.peek().is_none() { held.take() } else { None };
                self.send(Outgoing::block(self.channel, block, held)).await;
            }
        }
    }

    async fn send_files(&self, request: FetchRequest) -> Result<(), FetchFailed> {
        let mut chunks = pin!(self.store.fetch(&request)?.chunks());
        while let Some(chunk) = chunks.try_next().await? {
            self.take_credit(chunk.len()).await;
            let block = EncodedBlock { bytes: chunk.len(), buffers: vec![chunk] };
            self.send(Outgoing::block(self.channel, block, None)).await;
        }
        Ok(())
    }

    async fn take_credit(&self, bytes: usize) {
        let bytes = bytes.min(self.window_bytes as usize) as u32;
        // The semaphore is never closed: the connection aborts the sender instead.
        if let Ok(credit) = self.credit.acquire_many(bytes).await {
            credit.forget();
        }
    }

    async fn send(&self, frame: Outgoing) {
        // If the connection is gone, this sender is about to be aborted.
        let _ = self.frames.send(frame).await;
    }
}
