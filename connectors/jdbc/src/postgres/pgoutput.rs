//! Parses the messages of `pgoutput`, version 1, with values as text.

use bytes::{Buf as _, Bytes};

use super::slot::refusal;
use crate::driver::DriverResult;

/// A message, without the parts that no reader needs.
pub enum PluginMessage {
    Begin {
        commit_time_us: i64,
        transaction: u32,
    },
    Commit {
        end_lsn: u64,
    },
    /// Precedes the first change of a table, and the first after its columns have changed. That of a partition
    /// follows that of its table.
    Relation {
        oid: u32,
        has_full_identity: bool,
        columns: Vec<String>,
    },
    /// An insert has no old row, and a delete no new one.
    Change {
        oid: u32,
        is_insert: bool,
        old: Option<OldRow>,
        new: Option<Vec<ColumnValue>>,
    },
    Truncate {
        oids: Vec<u32>,
    },
    Other,
}

/// The row before an update or a delete.
pub struct OldRow {
    /// If not, only the columns of the replica identity are set.
    pub is_whole: bool,
    pub cells: Vec<ColumnValue>,
}

/// One value of a row.
#[derive(Clone, PartialEq, Eq)]
pub enum ColumnValue {
    Null,
    /// A large value, stored out of line, that an update has not changed.
    Unchanged,
    Text(Bytes),
}

impl PluginMessage {
    pub fn parse(mut body: Bytes) -> DriverResult<Self> {
        Ok(match body.try_get_u8()? {
            b'B' => {
                let _commit_lsn = body.try_get_u64()?;
                Self::Begin { commit_time_us: body.try_get_i64()?, transaction: body.try_get_u32()? }
            }
            b'C' => {
                let _flags_and_commit_lsn = take(&mut body, 9)?;
                Self::Commit { end_lsn: body.try_get_u64()? }
            }
            b'R' => relation(body)?,
            kind @ (b'I' | b'U' | b'D') => {
                let oid = body.try_get_u32()?;
                let mut old = None;
                let mut new = None;
                while body.has_remaining() {
                    match body.get_u8() {
                        b'N' => new = Some(cells(&mut body)?),
                        image => old = Some(OldRow { is_whole: image == b'O', cells: cells(&mut body)? }),
                    }
                }
                Self::Change { oid, is_insert: kind == b'I', old, new }
            }
            b'T' => {
                let count = body.try_get_u32()?;
                let _options = body.try_get_u8()?;
                Self::Truncate { oids: (0..count).map(|_| body.try_get_u32()).collect::<Result<_, _>>()? }
            }
            _ => Self::Other,
        })
    }
}

fn relation(mut body: Bytes) -> DriverResult<PluginMessage> {
    let oid = body.try_get_u32()?;
    let _schema = name(&mut body)?;
    let _table = name(&mut body)?;
    let has_full_identity = body.try_get_u8()? == b'f';
    let mut columns = Vec::new();
    for _ in 0..body.try_get_u16()? {
        let _flags = body.try_get_u8()?;
        columns.push(name(&mut body)?);
        let _type_and_modifier = take(&mut body, 8)?;
    }
    Ok(PluginMessage::Relation { oid, has_full_identity, columns })
}

fn cells(body: &mut Bytes) -> DriverResult<Vec<ColumnValue>> {
    let count = body.try_get_u16()?;
    let cell = |_| match body.try_get_u8()? {
        b'n' => Ok(ColumnValue::Null),
        b'u' => Ok(ColumnValue::Unchanged),
        _ => {
            let length = body.try_get_u32()? as usize;
            take(body, length).map(ColumnValue::Text)
        }
    };
    (0..count).map(cell).collect()
}

fn name(body: &mut Bytes) -> DriverResult<String> {
    let length = memchr::memchr(0, body).unwrap_or(body.len());
    Ok(String::from_utf8_lossy(&take(body, length + 1)?[..length]).into_owned())
}

fn take(body: &mut Bytes, length: usize) -> DriverResult<Bytes> {
    match length <= body.len() {
        true => Ok(body.split_to(length)),
        false => Err(refusal("a message of the log is truncated".to_owned())),
    }
}
