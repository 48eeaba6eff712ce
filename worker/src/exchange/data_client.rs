//! The consumer's side of data connections. A worker keeps one connection to each worker that it reads from,
//! and multiplexes all channels over it.
//!
//! A channel carries the blocks of one queue, or of several shuffle files. The producer sends only as many
//! bytes as this side has granted credit for.

use std::{
    collections::HashMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
};

use arrow::buffer::Buffer;
use datafusion::execution::memory_pool::MemoryReservation;
use futures::stream;
use parking_lot::Mutex;
use thalweg_graph::exchange::{ResultPartitionId, ResultPartitionLocation};
use thalweg_rpc::{Security, security::DataStream};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader},
    runtime::Handle,
    sync::mpsc,
    time::timeout,
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    connection::{self, Outgoing},
    credit::RowCredit,
    event::Signal,
    fetch_failed::FetchFailed,
    frame::{ChannelId, FetchRequest, Frame, OpenRequest, Role},
    partition_store::chain,
};

/// Opens channels to other workers, connecting on demand.
pub struct DataClient {
    /// One entry per address. An entry is locked while connecting, so that concurrent callers share one
    /// connection.
    connections: Mutex<HashMap<String, Arc<Slot>>>,
    /// The runtime that serves the sockets.
    io: Handle,
    /// Accounts for received blocks until they are taken.
    memory: MemoryReservation,
    security: Security,
}

type Slot = tokio::sync::Mutex<Option<Arc<Connection>>>;

struct Connection {
    /// Unbounded, but carries only one request and `Close` per channel and at most two credits per received
    /// frame.
    outgoing: mpsc::UnboundedSender<Outgoing>,
    channels: Arc<Mutex<Channels>>,
    next_id: AtomicU32,
}

#[derive(Default)]
struct Channels {
    open: HashMap<ChannelId, mpsc::UnboundedSender<Incoming>>,
    /// The error message, once the connection has failed or closed.
    broken: Option<String>,
}

enum Incoming {
    Block(Buffer, MemoryReservation),
    Signal(Signal),
    End,
    Failed(FetchFailed),
    /// The connection has failed with this message.
    Broken(String),
}

/// What a channel has received.
pub enum Received {
    Block(Buffer),
    Signal(Signal),
}

impl DataClient {
    /// Creates a client whose sockets are served by the runtime `io`.
    pub fn new(io: Handle, memory: MemoryReservation, security: Security) -> Self {
        Self { connections: Mutex::default(), io, memory, security }
    }

    /// Opens a channel that reads a queue of the producer.
    pub async fn open(
        &self,
        producer: &ResultPartitionLocation,
        request: OpenRequest,
    ) -> Result<RemoteChannel, FetchFailed> {
        self.channel(producer, request.window_bytes, |id| Frame::Open(id, request)).await
    }

    /// Opens a channel that reads shuffle files from the worker of `first`, which is blamed if that is lost.
    pub async fn fetch(
        &self,
        first: &ResultPartitionLocation,
        request: FetchRequest,
    ) -> Result<RemoteChannel, FetchFailed> {
        self.channel(first, request.window_bytes, |id| Frame::Fetch(id, request)).await
    }

    async fn channel(
        &self,
        producer: &ResultPartitionLocation,
        window_bytes: u32,
        request: impl FnOnce(ChannelId) -> Frame,
    ) -> Result<RemoteChannel, FetchFailed> {
        let partition = producer.id;
        let failed = |why| FetchFailed { partition, why };
        let connection = self.connection(&producer.data_address).await.map_err(failed)?;
        let id = connection.next_id.fetch_add(1, Relaxed);
        let (sender, incoming) = mpsc::unbounded_channel();
        {
            let mut channels = connection.channels.lock();
            if let Some(why) = &channels.broken {
                return Err(failed(why.clone()));
            }
            channels.open.insert(id, sender);
        }
        connection.send(request(id));
        Ok(RemoteChannel { id, partition, connection, incoming, window_bytes, owed_bytes: 0 })
    }

    async fn connection(&self, address: &str) -> Result<Arc<Connection>, String> {
        let slot = Arc::clone(self.connections.lock().entry(address.to_owned()).or_default());
        let existing = slot.try_lock().ok().and_then(|slot| slot.clone());
        if let Some(connection) = existing.filter(|connection| connection.is_usable()) {
            return Ok(connection);
        }
        // A backpressured task does not poll its inputs. If it held the lock, or its turn for it, its consumers
        // could not connect and would never grant it credit.
        let connecting = connect(slot, address.to_owned(), self.memory.new_empty(), self.security.clone());
        let connected =
            AbortOnDropHandle::new(self.io.spawn(connecting)).await.map_err(|error| chain(&error))?;
        connected.map_err(|error| format!("cannot connect to its worker at `{address}`: {error}"))
    }
}

/// Returns the slot's connection, or else puts a new one there.
async fn connect(
    slot: Arc<Slot>,
    address: String,
    memory: MemoryReservation,
    security: Security,
) -> io::Result<Arc<Connection>> {
    let mut slot = slot.lock().await;
    if let Some(connection) = slot.as_ref().filter(|connection| connection.is_usable()) {
        return Ok(Arc::clone(connection));
    }
    // The handshake outlasts a cancelled caller, so that the peer does not warn of a failed one.
    let connection = tokio::spawn(dial(address, memory, security)).await??;
    *slot = Some(Arc::clone(&connection));
    Ok(connection)
}

async fn dial(address: String, memory: MemoryReservation, security: Security) -> io::Result<Arc<Connection>> {
    let connecting = timeout(connection::CONNECT_TIMEOUT, security.connect_data(&address));
    let connected = connecting.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
    match connected.map_err(|error| io::Error::other(chain(&error)))? {
        DataStream::Plain(stream) => {
            let (read, write) = stream.into_split();
            open(address, memory, read, write).await
        }
        DataStream::Tls(stream) => {
            let (read, write) = tokio::io::split(stream);
            open(address, memory, read, write).await
        }
    }
}

async fn open(
    address: String,
    memory: MemoryReservation,
    mut read: impl AsyncRead + Send + Unpin + 'static,
    mut write: impl AsyncWrite + Send + Unpin + 'static,
) -> io::Result<Arc<Connection>> {
    connection::greet(&mut read, &mut write).await?;
    let (outgoing, mut receiver) = mpsc::unbounded_channel();
    let channels = Arc::new(Mutex::new(Channels::default()));
    let frames = stream::poll_fn(move |context| receiver.poll_recv(context));
    // The writer ends when the last user drops the connection. The peer then closes its side, which ends the
    // reader.
    let writing = tokio::spawn(connection::write_frames(write, frames));
    let reading_channels = Arc::clone(&channels);
    tokio::spawn(async move {
        let ended = read_frames(read, &reading_channels, &memory).await;
        writing.abort();
        let why = match ended {
            Ok(()) => format!("its worker at `{address}` closed the connection"),
            Err(error) => format!("the connection to its worker at `{address}` broke: {error}"),
        };
        let mut channels = reading_channels.lock();
        for (_, channel) in channels.open.drain() {
            let _ = channel.send(Incoming::Broken(why.clone()));
        }
        channels.broken = Some(why);
    });
    Ok(Arc::new(Connection { outgoing, channels, next_id: AtomicU32::new(0) }))
}

async fn read_frames(
    read: impl AsyncRead + Unpin,
    channels: &Mutex<Channels>,
    memory: &MemoryReservation,
) -> io::Result<()> {
    let mut read = BufReader::new(read);
    while let Some(frame) = connection::read_frame(&mut read, Role::Consumer).await? {
        let (id, incoming) = match frame {
            Frame::Block(id, bytes) => {
                let held = memory.new_empty();
                held.grow(bytes.len());
                (id, Incoming::Block(bytes, held))
            }
            Frame::Signal(id, signal) => (id, Incoming::Signal(signal)),
            Frame::End(id) => (id, Incoming::End),
            Frame::Failed(id, failed) => (id, Incoming::Failed(failed)),
            frame => {
                let why = format!("a consumer received the unexpected frame {frame:?}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, why));
            }
        };
        // Frames that were in flight when their channel was closed are dropped.
        if let Some(channel) = channels.lock().open.get(&id) {
            let _ = channel.send(incoming);
        }
    }
    Ok(())
}

impl Connection {
    fn is_usable(&self) -> bool {
        self.channels.lock().broken.is_none()
    }

    /// Ignores failures, because the reader task notifies every channel of a broken connection.
    fn send(&self, frame: Frame) {
        let _ = self.outgoing.send(frame.into());
    }
}

/// Reads from another worker. Dropping it closes the channel.
pub struct RemoteChannel {
    id: ChannelId,
    partition: ResultPartitionId,
    connection: Arc<Connection>,
    incoming: mpsc::UnboundedReceiver<Incoming>,
    window_bytes: u32,
    /// The bytes taken for which no credit has been returned yet.
    owed_bytes: u32,
}

impl RemoteChannel {
    /// Returns the next block or signal, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Received>, FetchFailed> {
        self.return_credit();
        let why = match self.incoming.recv().await {
            Some(Incoming::Block(block, _held)) => {
                self.owed_bytes += block.len().min(self.window_bytes as usize) as u32;
                self.return_credit();
                return Ok(Some(Received::Block(block)));
            }
            Some(Incoming::Signal(signal)) => return Ok(Some(Received::Signal(signal))),
            Some(Incoming::End) => return Ok(None),
            Some(Incoming::Failed(failed)) => return Err(failed),
            Some(Incoming::Broken(why)) => why,
            None => "the connection to its worker is closed".to_owned(),
        };
        Err(FetchFailed { partition: self.partition, why })
    }

    /// Like [`Self::next`], for a channel without signals.
    pub async fn next_block(&mut self) -> Result<Option<Buffer>, FetchFailed> {
        match self.next().await? {
            Some(Received::Block(block)) => Ok(Some(block)),
            Some(Received::Signal(_)) => {
                Err(FetchFailed { partition: self.partition, why: "its worker sent a signal".to_owned() })
            }
            None => Ok(None),
        }
    }

    /// Passes a row credit on to the producer.
    pub fn grant(&self, credit: RowCredit) {
        self.connection.send(Frame::RowCredit(self.id, credit));
    }

    /// Returns credit in quarters of the window, or once nothing more has arrived: a block may need all of
    /// it.
    fn return_credit(&mut self) {
        if self.owed_bytes > 0 && (self.owed_bytes >= self.window_bytes / 4 || self.incoming.is_empty()) {
            self.connection.send(Frame::Credit(self.id, std::mem::take(&mut self.owed_bytes)));
        }
    }
}

impl Drop for RemoteChannel {
    fn drop(&mut self) {
        self.connection.channels.lock().open.remove(&self.id);
        self.connection.send(Frame::Close(self.id));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use datafusion::execution::{TaskContext, memory_pool::MemoryConsumer};
    use futures::FutureExt as _;
    use tokio::net::TcpListener;

    use super::{super::data_server::DataServer, *};

    #[tokio::test]
    async fn a_caller_that_is_not_polled_blocks_no_other() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let _server = DataServer::start(listener, Arc::default(), Handle::current(), Security::default());
        let memory = MemoryConsumer::new("blocks").register(TaskContext::default().memory_pool());
        let client = DataClient::new(Handle::current(), memory, Security::default());

        let mut backpressured = pin!(client.connection(&address));
        assert!(backpressured.as_mut().now_or_never().is_none());
        let other = timeout(connection::CONNECT_TIMEOUT, client.connection(&address)).await.unwrap().unwrap();
        assert!(Arc::ptr_eq(&other, &backpressured.await.unwrap()));
    }
}
