//! One connection, shared by concurrent calls.
//!
//! A task owns the socket and the timeouts. A caller that gives up therefore cannot leave half a frame on
//! the wire, and a silent server is noticed even if every caller gives up early.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{Instant, sleep_until, timeout},
};

use super::{
    codec::Response,
    error::{Error, Fault},
    exception::RemoteException,
    handshake::Dialer,
};

const READ_BYTES: usize = 8 << 10;

/// A handle to the connection's task. Dropping it closes the socket.
pub struct Connection {
    address: String,
    calls: mpsc::UnboundedSender<Call>,
    fault: Arc<OnceLock<Fault>>,
    task: JoinHandle<()>,
}

struct Call {
    id: i32,
    frame: Vec<u8>,
    reply: oneshot::Sender<Result<Bytes, RemoteException>>,
}

impl Connection {
    /// Starts to connect. Calls queue up until the handshake is done.
    pub fn open(dialer: Arc<Dialer>, address: &str) -> Self {
        let (calls, queued) = mpsc::unbounded_channel();
        let fault = Arc::new(OnceLock::new());
        let task = Task { dialer, address: address.into(), queued, sent: VecDeque::new() };
        Self { address: address.into(), calls, task: tokio::spawn(task.run(fault.clone())), fault }
    }

    pub fn is_closed(&self) -> bool {
        self.calls.is_closed()
    }

    pub async fn call<Resp: Message + Default>(&self, id: i32, frame: Vec<u8>) -> Result<Resp, Error> {
        let (reply, response) = oneshot::channel();
        // If the task has ended, this drops `reply`, which is handled below.
        let _ = self.calls.send(Call { id, frame, reply });
        let result = match response.await {
            Ok(body) => Resp::decode_length_delimited(body.map_err(Error::Remote)?).map_err(Fault::from),
            Err(_) => Err(self.fault.get().cloned().unwrap_or_else(Fault::closed)),
        };
        result.map_err(|fault| fault.at(&self.address))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Task {
    dialer: Arc<Dialer>,
    address: String,
    queued: mpsc::UnboundedReceiver<Call>,
    /// Unanswered calls with their deadlines, oldest first.
    sent: VecDeque<(Call, Instant)>,
}

impl Task {
    /// Records the fault before `self` is dropped, which is what wakes the callers.
    async fn run(mut self, ended_by: Arc<OnceLock<Fault>>) {
        if let Err(fault) = self.serve().await {
            tracing::debug!(address = self.address, ?fault, "a Hadoop RPC connection ended");
            ended_by.get_or_init(|| fault);
        }
    }

    async fn serve(&mut self) -> Result<(), Fault> {
        let connect_timeout = self.dialer.settings.connect_timeout;
        let call_timeout = self.dialer.settings.call_timeout;
        let dialing = timeout(connect_timeout, self.dialer.dial(&self.address));
        let (mut socket, mut codec) = dialing.await.map_err(|_| timed_out(connect_timeout))??;
        let (mut reader, mut writer) = socket.split();
        // A server that refuses a client sends the reason and closes, so reading outlasts a failed write.
        let mut writable = true;
        loop {
            while let Some(response) = codec.decode()? {
                self.deliver(response)?;
            }
            codec.incoming.reserve(READ_BYTES);
            let has_output = writable && !codec.outgoing.is_empty();
            let deadline = self.sent.front().map(|&(_, deadline)| deadline);
            tokio::select! {
                call = self.queued.recv() => match call {
                    None => return Ok(()),
                    Some(call) if call.reply.is_closed() => {}
                    Some(call) => {
                        codec.encode(&call.frame)?;
                        self.sent.push_back((call, Instant::now() + call_timeout));
                    }
                },
                written = writer.write_buf(&mut codec.outgoing), if has_output => {
                    writable = written.is_ok();
                }
                read = reader.read_buf(&mut codec.incoming) => {
                    if read? == 0 {
                        return Err(Fault::closed());
                    }
                }
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    return Err(timed_out(call_timeout));
                }
            }
        }
    }

    fn deliver(&mut self, Response { call_id, body }: Response) -> Result<(), Fault> {
        let position = self.sent.iter().position(|(call, _)| call.id == call_id);
        let Some((call, _)) = position.and_then(|position| self.sent.remove(position)) else {
            return Err(Fault::Protocol(format!("call {call_id} was never made")));
        };
        let _ = call.reply.send(body);
        Ok(())
    }
}

fn timed_out(limit: Duration) -> Fault {
    Fault::Io(io::ErrorKind::TimedOut, format!("no response within {limit:?}"))
}
