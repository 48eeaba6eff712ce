//! Thrift's binary protocol. A message does not state its length, so it is decoded while it arrives.

use thalweg_hadoop::rpc::sasl::Fault;

use crate::{
    transport::{Transport, frame},
    value::{Struct, Value, kind},
};

const VERSION: [u8; 3] = [0x80, 1, 0];
pub const CALL: u8 = 1;
pub const REPLY: u8 = 2;
/// The server could not dispatch the call, or has thrown an exception that the method does not declare.
pub const EXCEPTION: u8 = 3;

const DEPTH_MAX: usize = 32;
/// The memory that the values of one message may take.
const MEMORY_BYTES_MAX: usize = 1 << 30;

#[derive(Debug, PartialEq)]
pub struct Message {
    pub kind: u8,
    pub method: String,
    pub sequence: i32,
    pub body: Struct,
}

pub fn encode(kind: u8, method: &str, sequence: i32, body: &Struct) -> Vec<u8> {
    let mut out = [&VERSION[..], &[kind], &frame(method.as_bytes()), &sequence.to_be_bytes()].concat();
    write_struct(&mut out, body);
    out
}

fn write_struct(out: &mut Vec<u8>, fields: &Struct) {
    for (id, value) in &fields.0 {
        out.push(value.kind());
        out.extend(id.to_be_bytes());
        write_value(out, value);
    }
    out.push(kind::STOP);
}

fn write_value(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Bool(value) => out.push(u8::from(*value)),
        Value::Byte(value) => out.push(*value),
        Value::Double(value) => out.extend(value.to_be_bytes()),
        Value::I16(value) => out.extend(value.to_be_bytes()),
        Value::I32(value) => out.extend(value.to_be_bytes()),
        Value::I64(value) => out.extend(value.to_be_bytes()),
        Value::Binary(bytes) => out.extend(frame(bytes)),
        Value::Struct(fields) => write_struct(out, fields),
        Value::Map(key_kind, value_kind, entries) => {
            out.extend([*key_kind, *value_kind]);
            out.extend((entries.len() as u32).to_be_bytes());
            for (key, value) in entries {
                write_value(out, key);
                write_value(out, value);
            }
        }
        Value::Set(kind, items) | Value::List(kind, items) => {
            out.push(*kind);
            out.extend((items.len() as u32).to_be_bytes());
            items.iter().for_each(|item| write_value(out, item));
        }
    }
}

pub async fn read(transport: &mut Transport) -> Result<Message, Fault> {
    let [version @ .., kind] = transport.read::<4>().await?;
    if version != VERSION {
        return Err(Fault::Protocol(
            "it is not in Thrift's binary protocol, or the server has `hive.metastore.sasl.enabled`"
                .to_owned(),
        ));
    }
    let method = String::from_utf8_lossy(&transport.read_sized().await?).into_owned();
    let sequence = i32::from_be_bytes(transport.read().await?);
    let body = ValueReader { transport, memory_bytes: 0 }.fields(0).await?;
    Ok(Message { kind, method, sequence, body })
}

struct ValueReader<'a> {
    transport: &'a mut Transport,
    memory_bytes: usize,
}

impl ValueReader<'_> {
    async fn fields(&mut self, depth: usize) -> Result<Struct, Fault> {
        let mut fields = Struct::new();
        loop {
            let [kind] = self.transport.read().await?;
            if kind == kind::STOP {
                return Ok(fields);
            }
            let id = i16::from_be_bytes(self.transport.read().await?);
            fields.0.insert(id, self.value(kind, depth).await?);
        }
    }

    async fn value(&mut self, kind: u8, depth: usize) -> Result<Value, Fault> {
        self.memory_bytes += size_of::<Value>();
        if self.memory_bytes > MEMORY_BYTES_MAX {
            return Err(Fault::Protocol(format!("it takes more than {MEMORY_BYTES_MAX} bytes of memory")));
        }
        Ok(match kind {
            kind::BOOL => Value::Bool(self.transport.read().await? != [0]),
            kind::BYTE => Value::Byte(u8::from_be_bytes(self.transport.read().await?)),
            kind::DOUBLE => Value::Double(f64::from_be_bytes(self.transport.read().await?)),
            kind::I16 => Value::I16(i16::from_be_bytes(self.transport.read().await?)),
            kind::I32 => Value::I32(i32::from_be_bytes(self.transport.read().await?)),
            kind::I64 => Value::I64(i64::from_be_bytes(self.transport.read().await?)),
            kind::BINARY => {
                let bytes = self.transport.read_sized().await?;
                self.memory_bytes += bytes.len();
                Value::Binary(bytes)
            }
            _ => Box::pin(self.container(kind, depth + 1)).await?,
        })
    }

    /// No memory is reserved for a stated number of elements, which may be wrong.
    async fn container(&mut self, kind: u8, depth: usize) -> Result<Value, Fault> {
        if depth > DEPTH_MAX {
            return Err(Fault::Protocol(format!("its values are nested more than {DEPTH_MAX} deep")));
        }
        match kind {
            kind::STRUCT => self.fields(depth).await.map(Value::Struct),
            kind::MAP => {
                let [key_kind, value_kind, count @ ..] = self.transport.read::<6>().await?;
                let mut entries = Vec::new();
                for _ in 0..u32::from_be_bytes(count) {
                    entries.push((self.value(key_kind, depth).await?, self.value(value_kind, depth).await?));
                }
                Ok(Value::Map(key_kind, value_kind, entries))
            }
            kind::SET | kind::LIST => {
                let [item_kind, count @ ..] = self.transport.read::<5>().await?;
                let mut items = Vec::new();
                for _ in 0..u32::from_be_bytes(count) {
                    items.push(self.value(item_kind, depth).await?);
                }
                Ok(if kind == kind::SET {
                    Value::Set(item_kind, items)
                } else {
                    Value::List(item_kind, items)
                })
            }
            _ => Err(Fault::Protocol(format!("it has a value of the unknown type {kind}"))),
        }
    }
}
