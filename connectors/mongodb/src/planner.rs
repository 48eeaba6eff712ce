//! Plans scans: translates the filter, and divides the collection into ranges of `_id`.

use async_trait::async_trait;
use bson::{Bson, Document, doc};
use thalweg_connector_core::{Environment, error::Result};
use thalweg_database::table::{ScanPlan, ScanPlanner, ScanRequest};
use thalweg_graph::source::Split;

use crate::{
    collection::{Collection, documents, field, run},
    cursor::{IdRange, Query},
    filter::Translator,
    options::Splitting,
    snapshot,
};

/// Larger collections get larger splits, because the job graph holds them all.
const SPLITS_MAX: u64 = 1_000;
const SAMPLES_MAX: u64 = 100_000;
/// The number of documents from which their average size is estimated.
const MEASURED_DOCUMENTS: i32 = 32;
/// A larger `_id` is not used as a bound.
const BOUND_BYTES_MAX: i32 = 1 << 10;
/// MongoDB refuses a command above 16 MB, and a query of more than 100 levels.
const FILTER_BYTES_MAX: usize = 8 << 20;
const FILTER_DEPTH_MAX: usize = 80;

/// Plans the scans of a `mongodb` table.
#[derive(Debug)]
pub struct Planner(pub Environment);

#[async_trait]
impl ScanPlanner for Planner {
    async fn plan(&self, request: ScanRequest<'_>) -> Result<ScanPlan> {
        let collection = Collection::of(&self.0, request.table)?;
        let (options, description) = (&collection.options, collection.describe().await?);
        let translator = Translator::new(request.schema, options.mixed_types, &description);
        let filter = options.pushes_filters.then(|| translator.query(request.filter)).flatten();
        let filter = filter.filter(is_within_limits).unwrap_or_default();
        // Counting a view would run it.
        let rows = if description.has_id_index { Some(count(&collection).await?) } else { None };
        let splitting = options.splitting.zip(rows);
        let mut bounds = Vec::new();
        if let Some((splitting, rows)) = splitting.filter(|_| request.limit.is_none()) {
            let splits = split_count(&collection, splitting, rows, request.parallelism as u64).await?;
            if splits > 1
                && !has_index_for(&collection, &filter).await
                && has_indexed_ranges(&collection).await
            {
                bounds = sampled_bounds(&collection, splits, splitting.samples).await?;
            }
        }
        let is_ordered = splitting.is_some();
        // An ordered scan needs no such cursor, and views refuse it.
        let keeps_idle_cursor = options.keeps_idle_cursors && !is_ordered && description.has_id_index;
        let time = match description.time {
            // Only an ordered scan can go on when its snapshot has expired.
            _ if request.is_streaming || !is_ordered => Err("it is part of a streaming job".to_owned()),
            _ if options.uri.parsed.read_concern.is_some() => {
                Err("the `uri` has a `readConcernLevel`".to_owned())
            }
            Some(time) => {
                snapshot::check(&collection, time).await.map(|()| time).map_err(|failure| failure.reason)
            }
            None => Err("the server is in no replica set".to_owned()),
        };
        if let Err(reason) = &time
            && !bounds.is_empty()
        {
            snapshot::warn(&collection, reason);
        }
        let query =
            Query { snapshot: time.ok(), filter, is_ordered, keeps_idle_cursor, uuid: description.uuid };
        let splits = splits(&collection.name(), bounds)?;
        Ok(ScanPlan { splits, filter: query.encode()?.into(), rows: rows.map(|rows| rows as usize) })
    }
}

fn is_within_limits(filter: &Document) -> bool {
    fn depth(value: &Bson) -> usize {
        match value {
            Bson::Document(document) => 1 + document.values().map(depth).max().unwrap_or(0),
            Bson::Array(array) => 1 + array.iter().map(depth).max().unwrap_or(0),
            _ => 0,
        }
    }
    filter.values().all(|value| depth(value) < FILTER_DEPTH_MAX)
        && filter.to_vec().is_ok_and(|bytes| bytes.len() <= FILTER_BYTES_MAX)
}

async fn count(collection: &Collection) -> Result<u64> {
    let count = |database| {
        let handle = collection.handle(&database);
        async move { handle.estimated_document_count().await }
    };
    collection.repeatable(count).await.map_err(|failure| collection.error("read", failure))
}

/// Uses nothing but queries, because statistics and `splitVector` need further privileges.
async fn split_count(
    collection: &Collection,
    splitting: Splitting,
    rows: u64,
    parallelism: u64,
) -> Result<u64> {
    let splits = match splitting.documents {
        Some(documents) => rows.div_ceil(documents),
        None => {
            let pipeline = vec![
                doc! { "$sample": { "size": MEASURED_DOCUMENTS } },
                doc! { "$group": { "_id": null, "bytes": { "$avg": { "$bsonSize": "$$ROOT" } } } },
            ];
            let average = aggregate(collection, pipeline).await?.pop();
            let bytes = average.and_then(|average| average.get_f64("bytes").ok()).unwrap_or(0.0);
            ((bytes * rows as f64) as u64).div_ceil(splitting.bytes)
        }
    };
    Ok(if splits > 1 { splits.next_multiple_of(parallelism.max(1)).min(SPLITS_MAX) } else { 1 })
}

/// Returns whether an index serves the filter. Each of several splits would repeat the search in that index.
async fn has_index_for(collection: &Collection, filter: &Document) -> bool {
    if filter.is_empty() {
        return false;
    }
    let find = doc! { "find": &collection.options.collection, "filter": filter };
    let command = doc! { "explain": find, "verbosity": "queryPlanner" };
    // The answer only affects the speed, and the scan reports what is wrong with the query.
    let Ok(reply) = collection.once(|database| run(database, command.clone())).await else { return false };
    field(&reply, &["queryPlanner", "winningPlan"])
        .is_some_and(|plan| !plan.to_string().contains("\"COLLSCAN\""))
}

/// Before MongoDB 5.0, no index serves the `$expr` of a range, so each split would scan the whole collection.
async fn has_indexed_ranges(collection: &Collection) -> bool {
    const WIRE_VERSION_OF_5_0: i32 = 13;
    let reply = collection.once(|database| run(database, doc! { "isMaster": 1 })).await;
    let version = reply.ok().and_then(|reply| reply.get_i32("maxWireVersion").ok());
    version.is_none_or(|version| version >= WIRE_VERSION_OF_5_0)
}

/// Returns ascending `_id`s that divide the collection into about `splits` equal parts.
async fn sampled_bounds(collection: &Collection, splits: u64, samples_per_split: u64) -> Result<Vec<Bson>> {
    let pipeline = vec![
        doc! { "$sample": { "size": (splits * samples_per_split).min(SAMPLES_MAX) as i64 } },
        doc! { "$project": { "_id": 1 } },
        doc! { "$match": { "$expr": { "$lte": [{ "$bsonSize": "$$ROOT" }, BOUND_BYTES_MAX] } } },
        // The server sorts, because only it knows the collation.
        doc! { "$sort": { "_id": 1 } },
    ];
    let samples = aggregate(collection, pipeline).await?;
    let bound = |split: usize| samples.get(split * samples.len() / splits as usize)?.get("_id").cloned();
    let mut bounds: Vec<Bson> = (1..splits as usize).filter_map(bound).collect();
    bounds.dedup();
    Ok(bounds)
}

async fn aggregate(collection: &Collection, pipeline: Vec<Document>) -> Result<Vec<Document>> {
    let aggregate = |database| {
        let (handle, pipeline) = (collection.handle(&database), pipeline.clone());
        async move { documents(handle.aggregate(pipeline).allow_disk_use(true).batch().await?).await }
    };
    collection.repeatable(aggregate).await.map_err(|failure| collection.error("read", failure))
}

/// The first and the last range are open, so that together the ranges hold every `_id`.
fn splits(name: &str, bounds: Vec<Bson>) -> Result<Vec<Split>> {
    let starts = [None].into_iter().chain(bounds.iter().cloned().map(Some));
    let ends = bounds.iter().cloned().map(Some).chain([None]);
    let split = |(index, (after, up_to))| {
        let descriptor = IdRange { after, up_to }.encode()?.into();
        Ok(Split { display: format!("{name}[{index}]"), descriptor, size_bytes: 1, hosts: Vec::new() })
    };
    starts.zip(ends).enumerate().map(split).collect()
}
