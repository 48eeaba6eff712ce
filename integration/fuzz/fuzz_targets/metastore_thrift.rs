//! Fuzzes the replies of a Hive metastore: Thrift's frames and binary protocol, and the objects in them.

#![no_main]

use std::{
    io::{self, Write as _},
    os::{fd::OwnedFd, unix::net::UnixStream},
    sync::LazyLock,
};

use libfuzzer_sys::fuzz_target;
use thalweg_fuzz::{
    decoding,
    metastore_model::{Database, Partition, Table},
    protocol::{self, Message},
    transport::Transport,
    value::{Decode as _, Value},
};
use tokio::{
    net::TcpStream,
    runtime::{Builder, Runtime},
};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().enable_io().build().expect("a runtime"));

/// Returns a socket that has received `bytes`, which must fit its buffer. A socket pair needs no port.
fn socket(bytes: &[u8]) -> io::Result<TcpStream> {
    let (mut server, client) = UnixStream::pair()?;
    server.write_all(bytes)?;
    client.set_nonblocking(true)?;
    TcpStream::from_std(OwnedFd::from(client).into())
}

fn read(bytes: &[u8], is_framed: bool) -> Result<Message, ()> {
    RUNTIME.block_on(async {
        let mut transport = Transport::new(socket(bytes).expect("a socket pair"));
        transport.is_framed = is_framed;
        protocol::read(&mut transport).await.map_err(drop)
    })
}

fuzz_target!(|input: &[u8]| {
    let encode =
        |reply: &Message| Ok(protocol::encode(reply.kind, &reply.method, reply.sequence, &reply.body));
    let plain = decoding::check(input, |bytes| read(bytes, false), encode);
    if let Some(reply) = plain.or_else(|| read(input, true).ok()) {
        let object = || Value::Struct(reply.body.clone());
        drop((Database::decode(object()), Table::decode(object()), Partition::decode(object())));
    }
});
