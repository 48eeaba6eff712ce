//! Reads the documents of one query as batches.
//!
//! A query in the order of `_id` outlives its cursor: after a timeout under backpressure, an election or a
//! restart of the server, it goes on behind the last `_id` that was read.

use std::sync::Arc;

use arrow::{
    array::RecordBatch,
    datatypes::{Schema, SchemaRef},
};
use bson::{Bson, Document, RawDocument, Timestamp, doc};
use futures::{Stream, TryStreamExt as _, stream};
use mongodb::{
    options::FindOptions,
    raw_batch_cursor::{RawBatch, RawBatchCursor},
};
use thalweg_connector_core::{
    batch_limit::BatchLimit,
    error::{Error, Result},
};

use crate::{
    collection::{Collection, malformed},
    decode::Decoder,
    error::{Failure, FailureClass},
    snapshot,
    types::is_plain_name,
};

/// What all splits of a scan have in common.
#[derive(Debug, Clone, Default)]
pub struct Query {
    pub filter: Document,
    /// Whether documents are read in the order of `_id`.
    pub is_ordered: bool,
    /// Whether the server is asked not to close an idle cursor.
    pub keeps_idle_cursor: bool,
    /// The collection's UUID when the scan was planned.
    pub uuid: Option<Bson>,
    /// The cluster time at which an ordered query reads.
    pub snapshot: Option<Timestamp>,
}

impl Query {
    /// Encodes the query for the plan.
    pub fn encode(self) -> Result<Vec<u8>> {
        let mut encoded =
            doc! { "filter": self.filter, "ordered": self.is_ordered, "kept": self.keeps_idle_cursor };
        encoded.extend(self.uuid.map(|uuid| ("uuid".to_owned(), uuid)));
        encoded.extend(self.snapshot.map(|time| ("snapshot".to_owned(), Bson::Timestamp(time))));
        encoded.to_vec().map_err(malformed)
    }

    /// Decodes what [`encode`](Self::encode) wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut encoded = Document::from_reader(bytes).map_err(malformed)?;
        Ok(Self {
            filter: std::mem::take(encoded.get_document_mut("filter").map_err(malformed)?),
            is_ordered: encoded.get_bool("ordered").map_err(malformed)?,
            keeps_idle_cursor: encoded.get_bool("kept").map_err(malformed)?,
            uuid: encoded.remove("uuid"),
            snapshot: encoded.get_timestamp("snapshot").ok(),
        })
    }
}

/// A range of `_id`s in BSON's order of all types. Checkpoints store its encoding.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct IdRange {
    /// Exclusive.
    pub after: Option<Bson>,
    /// Inclusive.
    pub up_to: Option<Bson>,
}

impl IdRange {
    /// Encodes the range as a document with the bounds that it has.
    pub fn encode(&self) -> Result<Vec<u8>> {
        let bounds = [("after", &self.after), ("upTo", &self.up_to)].into_iter();
        let encoded: Document =
            bounds.filter_map(|(name, id)| Some((name.to_owned(), id.clone()?))).collect();
        encoded.to_vec().map_err(malformed)
    }

    /// Decodes what [`encode`](Self::encode) wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let mut encoded = Document::from_reader(bytes).map_err(malformed)?;
        Ok(Self { after: encoded.remove("after"), up_to: encoded.remove("upTo") })
    }

    /// A plain `$gt` would match only values of the bound's type. `$expr` compares all, and uses the index.
    fn conditions(&self) -> impl Iterator<Item = Document> {
        [("$gt", &self.after), ("$lte", &self.up_to)].into_iter().filter_map(|(operator, id)| {
            let id = id.clone()?;
            Some(doc! { "$expr": { operator: ["$_id", { "$literal": id }] } })
        })
    }
}

/// Reads one range.
pub struct Cursor {
    collection: Arc<Collection>,
    query: Arc<Query>,
    schema: SchemaRef,
    /// The part that is still to be read.
    range: IdRange,
    /// The options of `find`, which the caller may adjust before the first batch.
    pub options: FindOptions,
    open: Option<RawBatchCursor>,
    /// If set, collects the `_id` of each decoded document.
    ids: Option<Vec<Bson>>,
}

impl Cursor {
    /// Creates a cursor that returns the columns of `schema`. It sends nothing yet.
    pub fn new(collection: &Arc<Collection>, query: &Arc<Query>, range: IdRange, schema: &SchemaRef) -> Self {
        let mut options = FindOptions::default();
        options.projection =
            projection(schema).filter(|_| !collection.loss_check.needs_all_fields(schema.fields()));
        options.batch_size = Some(collection.options.fetch_rows);
        if query.is_ordered {
            options.sort = Some(doc! { "_id": 1 });
            // The server sorts if it prefers another index for the filter.
            options.allow_disk_use = (!query.filter.is_empty()).then_some(true);
        }
        options.no_cursor_timeout = query.keeps_idle_cursor.then_some(true);
        let (collection, query, schema) = (Arc::clone(collection), Arc::clone(query), Arc::clone(schema));
        Self { collection, query, schema, range, options, open: None, ids: None }
    }

    /// Returns batches within `limit`, each with the `_id` of its last document.
    pub fn keyed_batches(
        mut self,
        limit: BatchLimit,
    ) -> impl Stream<Item = Result<(RecordBatch, Bson)>> + Send + 'static {
        self.ids = Some(Vec::new());
        self.batches()
            .map_ok(move |(batch, ids)| stream::iter(limit.keyed_parts(batch, ids).map(Ok::<_, Error>)))
            .try_flatten()
    }

    /// Returns the batches, none of them empty, each with its `_id`s if those are collected.
    pub fn batches(self) -> impl Stream<Item = Result<(RecordBatch, Vec<Bson>)>> + Send + 'static {
        stream::try_unfold(self, |mut cursor| async move {
            let batch = cursor.next().await?;
            let ids = cursor.ids.as_mut().map(std::mem::take).unwrap_or_default();
            Ok(batch.map(|batch| ((batch, ids), cursor)))
        })
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            let mut open = match self.open.take() {
                Some(open) => open,
                None => Self::find(&self.collection, &self.query, &self.range, &self.options).await?,
            };
            match self.collection.answer(open.try_next()).await {
                Ok(None) => return Ok(None),
                Ok(Some(raw)) => {
                    self.open = Some(open);
                    if let Some(batch) = self.decode(&raw)? {
                        return Ok(Some(batch));
                    }
                }
                // A new cursor comes with its first batch, so this loop always advances.
                Err(failure) if self.query.is_ordered && failure.class != FailureClass::Refused => {}
                Err(failure) if self.query.snapshot.is_some() && snapshot::is_missing(&failure) => {}
                Err(failure) => return Err(self.collection.error("read", failure)),
            }
        }
    }

    async fn find(
        collection: &Collection,
        query: &Query,
        range: &IdRange,
        options: &FindOptions,
    ) -> Result<RawBatchCursor> {
        let conditions: Vec<_> = [query.filter.clone()].into_iter().chain(range.conditions()).collect();
        let find = |database| {
            let (handle, filter, options) =
                (collection.handle(&database), doc! { "$and": &conditions }, options.clone());
            async move { handle.find(filter).with_options(options).batch().await }
        };
        let mut open = None;
        if let Some(time) = query.snapshot {
            let filter = doc! { "$and": &conditions };
            match snapshot::find(collection, filter, options, time).await {
                Err(failure) if snapshot::is_missing(&failure) => {
                    snapshot::warn(
                        collection,
                        "the server does not have it; check `minSnapshotHistoryWindowInSeconds`",
                    );
                }
                found => open = Some(found),
            }
        }
        let open = match open {
            Some(open) => open,
            None => collection.repeatable(find).await,
        };
        let open = open.map_err(|failure| collection.error("read", failure))?;
        // A dropped collection would look like the end of the range.
        if query.uuid.is_some() && collection.describe().await?.uuid != query.uuid {
            let reason = "it was replaced since the query was planned; run the query again";
            return Err(collection.error("read", Failure::new(FailureClass::Refused, reason)));
        }
        Ok(open)
    }

    fn decode(&mut self, raw: &RawBatch) -> Result<Option<RecordBatch>> {
        let documents = raw.doc_slices().map_err(|error| self.collection.error("read", error.into()))?;
        let documents = documents.into_iter().map(|document| document.ok()?.as_document());
        let documents: Vec<&RawDocument> =
            documents.collect::<Option<_>>().ok_or_else(|| malformed("no document"))?;
        let Some(last) = documents.last() else { return Ok(None) };
        let mut decoder = Decoder::new(&self.schema, self.collection.options.mixed_types, documents.len())?;
        for document in &documents {
            decoder.push(document).map_err(|error| self.collection.bad_document(document, &error))?;
        }
        self.collection.check_loss(self.schema.fields(), &documents)?;
        if self.query.is_ordered {
            self.range.after = Some(id_of(last)?);
        }
        if let Some(ids) = &mut self.ids {
            *ids = documents.iter().copied().map(id_of).collect::<Result<_>>()?;
        }
        decoder.finish().map(Some)
    }
}

fn id_of(document: &RawDocument) -> Result<Bson> {
    let id = document.get("_id").map_err(malformed)?.ok_or_else(|| malformed("no `_id`"))?;
    Bson::try_from(id).map_err(malformed)
}

/// Returns `None` if a name would be taken for a path or an operator. Whole documents are then fetched.
fn projection(schema: &Schema) -> Option<Document> {
    let names = ["_id"].into_iter().chain(schema.fields().iter().map(|field| field.name().as_str()));
    names.map(|name| is_plain_name(name).then(|| (name.to_owned(), Bson::Int32(1)))).collect()
}
