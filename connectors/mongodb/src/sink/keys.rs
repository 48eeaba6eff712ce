//! Finds the `_id`s of the documents that a flush upserts or deletes.
//!
//! One SQL value stands for several `_id`s: a string for an ObjectId too, and bytes for each subtype. The one that
//! the collection has is written, so that an upsert adds no second document and a delete misses none.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use arrow::array::{ArrayRef, RecordBatch, StructArray};
use bson::{Binary, Bson, Document, doc, spec::BinarySubtype};
use mongodb::options::FindOptions;
use thalweg_connector_core::error::{Error, Result};

use super::statements::fields;
use crate::{
    collection::Collection,
    encode::{Encoder, Role},
    error::UNAUTHORIZED,
    stored_types::object_id,
    types::is_plain_name,
};

/// The limit on the `_id`s that are tried for one compound key.
const CANDIDATES_MAX: usize = 64;
/// Keeps a query far below MongoDB's 16 MB.
const QUERY_BYTES: usize = 1 << 20;

const NO_PRIVILEGE: &str = "the user lacks the privilege `find`, so a key misses a document whose `_id` has \
    another BSON type; ask the administrator for the role `readWrite`";
const SEVERAL_IDS: &str = "several documents have one key as `_id`s of different BSON types, and only one of \
    them is written; delete the others";
const CAPITALS: &str = "a key of 24 hexadecimal digits has capitals, and becomes the same ObjectId as that key \
    in lower case; list `_id` in `bson.string-fields` to keep it a string";
const CHANGED_SHARD_KEY: &str = "a row changes the shard key of its document, so the upsert fails or adds a \
    second document on another shard; add the columns of PARTITIONED BY to the primary key";

/// Looks up the keys of one writer.
#[derive(Default)]
pub struct KeyLookup {
    warned: HashSet<&'static str>,
}

impl KeyLookup {
    /// Returns the encoder of `_id`: the only column of `keys`, or a document of its columns. `rows` has the
    /// columns of the `shard_key`.
    pub async fn ids(
        &mut self,
        collection: &Collection,
        keys: &RecordBatch,
        rows: &RecordBatch,
        shard_key: &[String],
    ) -> Result<Encoder> {
        let options = &collection.options;
        let values: ArrayRef = match keys.columns() {
            [only] => Arc::clone(only),
            _ => Arc::new(StructArray::from(keys.clone())),
        };
        let encoder = |role| {
            Encoder::new(&values, role, options.mixed_types).map_err(|error| Error::Rows(error.into()))
        };
        let mut written = encoder(Role::Key)?;
        written.set_types(&options.stored_types, &["_id"]);
        let is_unambiguous = keys.columns().iter().all(|column| column.data_type().is_primitive());
        if (is_unambiguous && shard_key.is_empty()) || self.warned.contains(NO_PRIVILEGE) {
            return Ok(written);
        }
        // The command reports a key that cannot be encoded, with its row.
        let Ok(given) = encoder(Role::KeyPart)?.to_bson(keys.num_rows()) else { return Ok(written) };
        let candidates: Vec<Vec<Bson>> = given.iter().map(candidates_of).collect();
        let wanted: Vec<&Bson> =
            candidates.iter().filter(|ids| ids.len() > 1 || !shard_key.is_empty()).flatten().collect();
        if wanted.is_empty() {
            return Ok(written);
        }
        let Ok(mut ids) = written.to_bson(keys.num_rows()) else { return Ok(written) };
        let stored = self.fetch(collection, &wanted, shard_key).await?;
        for ((id, candidates), given) in ids.iter_mut().zip(&candidates).zip(&given) {
            let mut found = candidates.iter().filter(|id| stored.contains_key(&comparable(id)));
            if let Some(first) = found.next().filter(|_| !stored.contains_key(&comparable(id))) {
                *id = first.clone();
            }
            if found.next().is_some() {
                self.warn(collection, SEVERAL_IDS);
            }
            if matches!((&*id, given), (Bson::ObjectId(id), Bson::String(text)) if id.to_hex() != *text) {
                self.warn(collection, CAPITALS);
            }
        }
        if !shard_key.is_empty() {
            let columns = fields(rows, shard_key, options).map_err(|error| Error::Rows(error.into()))?;
            for (name, values) in columns.iter().filter(|(name, _)| shard_key.contains(name)) {
                for (id, new) in ids.iter().zip(values.to_bson(ids.len()).unwrap_or_default()) {
                    let old = stored.get(&comparable(id)).and_then(|document| document.get(name));
                    if old.is_some_and(|old| comparable(old) != comparable(&new)) {
                        self.warn(collection, CHANGED_SHARD_KEY);
                    }
                }
            }
        }
        Ok(Encoder::of_values(ids))
    }

    /// Returns the documents that exist, with only their `_id` and shard key.
    async fn fetch(
        &mut self,
        collection: &Collection,
        ids: &[&Bson],
        shard_key: &[String],
    ) -> Result<HashMap<Bson, Document>> {
        let mut projection = doc! { "_id": 1 };
        for name in shard_key.iter().filter(|name| is_plain_name(name)) {
            projection.insert(name.as_str(), 1);
        }
        let options = FindOptions::builder().projection(projection).build();
        let longest = ids.iter().map(|id| estimated_bytes(id)).max().unwrap_or(1);
        let mut stored = HashMap::new();
        for chunk in ids.chunks(QUERY_BYTES.div_ceil(longest)) {
            let listed: Vec<Bson> = chunk.iter().map(|id| (*id).clone()).collect();
            let filter = doc! { "_id": { "$in": listed } };
            let documents =
                match collection.find_on_primary(&collection.options.collection, filter, &options).await {
                    Err(failure) if failure.code == Some(UNAUTHORIZED) => {
                        self.warn(collection, NO_PRIVILEGE);
                        break;
                    }
                    found => found.map_err(|failure| collection.error("write", failure))?,
                };
            stored.extend(
                documents.into_iter().filter_map(|found| Some((comparable(found.get("_id")?), found))),
            );
        }
        Ok(stored)
    }

    fn warn(&mut self, collection: &Collection, warning: &'static str) {
        if self.warned.insert(warning) {
            collection.loss.possible(warning);
        }
    }
}

/// Lists the `_id`s that are read as the same SQL value as `id`.
fn candidates_of(id: &Bson) -> Vec<Bson> {
    use BinarySubtype::{BinaryOld, Generic, Md5, Uuid, UuidOld};
    match id {
        Bson::String(text) => [id.clone()].into_iter().chain(object_id(text).map(Bson::ObjectId)).collect(),
        Bson::Binary(Binary { subtype: Generic, bytes }) => {
            let subtypes: &[BinarySubtype] = if bytes.len() == 16 {
                &[Generic, Uuid, UuidOld, Md5, BinaryOld]
            } else {
                &[Generic, BinaryOld]
            };
            subtypes
                .iter()
                .map(|subtype| Bson::Binary(Binary { subtype: *subtype, bytes: bytes.clone() }))
                .collect()
        }
        Bson::Document(parts) => {
            let mut all = vec![parts.clone()];
            for (name, part) in parts {
                let earlier = all.len();
                for other in candidates_of(part).into_iter().skip(1) {
                    let start = all.len();
                    all.extend_from_within(..earlier.min(CANDIDATES_MAX - start));
                    for candidate in &mut all[start..] {
                        candidate.insert(name.as_str(), other.clone());
                    }
                }
            }
            all.into_iter().map(Bson::Document).collect()
        }
        _ => vec![id.clone()],
    }
}

/// Gives whole numbers one type, because MongoDB compares them by their values.
fn comparable(value: &Bson) -> Bson {
    match value {
        Bson::Int32(number) => Bson::Int64(i64::from(*number)),
        Bson::Double(number) if number.fract() == 0.0 => Bson::Int64(*number as i64),
        Bson::Document(parts) => Bson::Array(parts.values().map(comparable).collect()),
        other => other.clone(),
    }
}

fn estimated_bytes(value: &Bson) -> usize {
    24 + match value {
        Bson::String(text) => text.len(),
        Bson::Binary(binary) => binary.bytes.len(),
        Bson::Document(parts) => {
            parts.iter().map(|(name, part)| name.len() + estimated_bytes(part)).sum::<usize>()
        }
        _ => 0,
    }
}
