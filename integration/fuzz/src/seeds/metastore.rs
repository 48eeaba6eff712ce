//! Seed inputs for `metastore_thrift`: a reply with a table, plain and in frames.

use super::Inputs;
use crate::{
    metastore_model::{Column, Table},
    protocol::{REPLY, encode},
    transport::frame,
    value::{Struct, Value, kind},
};

/// Returns a reply that has values of every type.
pub fn seeds() -> Inputs {
    let mut table = Table { name: "t".to_owned(), ..Table::default() };
    table.parameters.insert("EXTERNAL".to_owned(), "TRUE".to_owned());
    table.storage.columns.push(Column { name: "a".to_owned(), ..Column::default() });
    table.other = Struct::new().with(20, &true).with(21, &1_i16).with(22, &-1_i64);
    table.other.0.insert(23, Value::Set(kind::DOUBLE, vec![Value::Double(0.5)]));
    table.other.0.insert(24, Value::Byte(7));
    let reply = encode(REPLY, "get_table", 1, &Struct::new().with(0, &table));
    vec![reply.chunks(50).flat_map(frame).collect(), reply]
}
