//! Encodes rows as the statements of `insert`, `update` and `delete` commands.

use arrow::{
    array::{ArrayRef, RecordBatch},
    error::ArrowError,
};
use bson::{Document, RawDocumentBuf, spec::ElementType};

use super::{ids::Ids, merge};
use crate::{
    encode::{Encoded, Encoder, Role, all_fields, document, field_start, subdocument},
    error::BadValue,
    options::MongoDbOptions,
};

/// A command is ended before it exceeds this size, unless it has only one statement.
const COMMAND_BYTES: usize = 8 << 20;
/// The server takes 100,000, but its reply must hold an error for each statement of a repeated insert.
const STATEMENTS_MAX: usize = 20_000;
/// MongoDB's limit on a document, and room for the rest of a statement.
const STATEMENT_BYTES_MAX: usize = (16 << 20) + (8 << 10);

/// One kind of statement for each row of a batch.
pub enum Statements {
    Insert {
        ids: Ids,
        fields: Vec<(String, Encoder)>,
    },
    /// Sets the table's columns and keeps other fields, as in Flink.
    Upsert {
        filter: Vec<(String, Encoder)>,
        fields: Vec<(String, Encoder)>,
        /// The encoded expression that takes the place of `$set`.
        merging: Option<Vec<u8>>,
    },
    Delete {
        filter: Vec<(String, Encoder)>,
    },
}

impl Statements {
    /// Inserts the rows under `ids`.
    pub fn insert(rows: &RecordBatch, ids: Ids, options: &MongoDbOptions) -> Result<Self, ArrowError> {
        Ok(Self::Insert { ids, fields: fields(rows, &[], options)? })
    }

    /// Upserts the rows by their `ids`. A sharded collection needs the `shard_key` in the filter too.
    pub fn upsert(
        rows: &RecordBatch,
        ids: Encoder,
        shard_key: &[String],
        options: &MongoDbOptions,
    ) -> Result<Self, ArrowError> {
        let mut filter = vec![("_id".to_owned(), ids)];
        filter.extend(
            fields(rows, shard_key, options)?.into_iter().filter(|(name, _)| shard_key.contains(name)),
        );
        let merging =
            merge::expression(rows.schema_ref().fields()).map(|merging| merging.to_vec()).transpose();
        let merging = merging.map_err(|error| ArrowError::InvalidArgumentError(error.to_string()))?;
        Ok(Self::Upsert { filter, fields: fields(rows, shard_key, options)?, merging })
    }

    /// Deletes the documents with these `ids`.
    pub fn delete(ids: Encoder) -> Self {
        Self::Delete { filter: vec![("_id".to_owned(), ids)] }
    }

    /// Returns the name of the command, and that of its array of statements.
    pub fn names(&self) -> (&'static str, &'static str) {
        match self {
            Self::Insert { .. } => ("insert", "documents"),
            Self::Upsert { .. } => ("update", "updates"),
            Self::Delete { .. } => ("delete", "deletes"),
        }
    }

    /// Returns a command with the fields of `head` and the statements from `row` on, before `end`. Advances
    /// `row` past the statements that fit, or on an error to the row that cannot be written.
    pub fn command(&self, head: &Document, row: &mut usize, end: usize) -> Encoded<RawDocumentBuf> {
        let (head, mut out, first) = (head.to_vec()?, Vec::new(), *row);
        document(&mut out, |out| {
            out.extend_from_slice(&head[4..head.len() - 1]);
            field_start(ElementType::Array, self.names().1, out);
            document(out, |out| {
                let mut name = itoa::Buffer::new();
                while *row < end.min(first + STATEMENTS_MAX) {
                    let start = out.len();
                    subdocument(name.format(*row - first), out, |out| self.statement(*row, out))?;
                    if out.len() - start > STATEMENT_BYTES_MAX {
                        let bytes = out.len() - start;
                        return Err(BadValue::new(format!(
                            "has {bytes} bytes, but MongoDB stores at most 16 MB"
                        )));
                    }
                    if out.len() > COMMAND_BYTES && *row > first {
                        out.truncate(start);
                        break;
                    }
                    *row += 1;
                }
                Ok(())
            })
        })?;
        Ok(RawDocumentBuf::from_bytes(out)?)
    }

    fn statement(&self, row: usize, out: &mut Vec<u8>) -> Encoded {
        match self {
            Self::Insert { ids, fields } => {
                field_start(ElementType::ObjectId, "_id", out);
                out.extend(ids.get(row).bytes());
                all_fields(fields, row, out)
            }
            Self::Upsert { filter, fields, merging } => {
                query(filter, row, out)?;
                field_start(ElementType::Boolean, "upsert", out);
                out.push(1);
                let values = |out: &mut Vec<u8>| all_fields(fields, row, out);
                match merging {
                    None => subdocument("u", out, |out| subdocument("$set", out, values)),
                    Some(expression) => merge::pipeline(expression, out, values),
                }
            }
            Self::Delete { filter } => {
                field_start(ElementType::Int32, "limit", out);
                out.extend(1i32.to_le_bytes());
                query(filter, row, out)
            }
        }
    }
}

/// Returns the encoders of all columns but `_id`, which cannot be set.
pub fn fields(
    rows: &RecordBatch,
    shard_key: &[String],
    options: &MongoDbOptions,
) -> Result<Vec<(String, Encoder)>, ArrowError> {
    let columns = rows.schema_ref().fields().iter().map(|field| field.name()).zip(rows.columns());
    let encoder = |(name, values): (&String, &ArrayRef)| {
        let role = if shard_key.contains(name) { Role::Key } else { Role::Value };
        let mut encoder = Encoder::new(values, role, options.mixed_types)?;
        encoder.set_types(&options.stored_types, &[name.as_str()]);
        Ok((name.clone(), encoder))
    };
    columns.filter(|(name, _)| *name != "_id").map(encoder).collect()
}

/// Appends `q: {name: {$eq: value}, ..}`. Without `$eq`, a value that is a document could be an operator.
fn query(filter: &[(String, Encoder)], row: usize, out: &mut Vec<u8>) -> Encoded {
    subdocument("q", out, |out| {
        filter.iter().try_for_each(|(name, values)| {
            subdocument(name, out, |out| values.field("$eq", row, out)).map_err(|error| error.within(name))
        })
    })
}
