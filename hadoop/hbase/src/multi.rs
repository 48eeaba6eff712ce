//! Sends gets and mutations in batches: in each round, one request to every region server that is concerned.
//!
//! Actions that fail are sent again in a later round, so a batch must not have two actions for one key.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use futures::future::join_all;
use prost::{Message as _, encoding};

use crate::{
    cell::Kind,
    error::{Error, Exception, Result},
    meta::Region,
    proto::{
        self, Get, MultiRequest, MultiResponse, MutationProto, NameBytesPair, RegionAction, RegionSpecifier,
    },
    retry::Retry,
    selection::Selection,
    table::{ACTIONS_MAX, Table},
};

/// A request takes no further action once its cells have this size.
const REQUEST_BYTES: usize = 4 << 20;

// `MutationProto.MutationType`.
const PUT: u32 = 2;
const DELETE: u32 = 3;

/// The put or the delete of one row.
#[derive(Debug, Clone, Copy)]
pub struct Action<'a> {
    pub key: &'a [u8],
    pub kind: Kind,
    /// A cell block with at least one cell.
    pub cells: &'a [u8],
    pub cell_count: u32,
}

/// The actions for one server, as indices into the batch.
#[derive(Default)]
struct Request {
    regions: Vec<(Arc<Region>, Vec<usize>)>,
    actions: usize,
    bytes: usize,
}

/// The progress of one call of [`Table::get`] or [`Table::mutate`].
struct Batch<'a> {
    table: &'a Table,
    actions: &'a [Action<'a>],
    /// For gets, the encoded `Get` without its row.
    get: Option<Vec<u8>>,
    is_done: Vec<bool>,
    blocks: Vec<Bytes>,
    /// What went wrong in this round.
    failure: Option<Error>,
}

impl Table {
    /// Applies the actions, each atomically and at least once. The actions must be sorted by key.
    pub async fn mutate(&self, actions: &[Action<'_>]) -> Result<()> {
        Batch::run(self, actions, None).await.map(drop)
    }

    /// Returns cell blocks with the rows that exist, in no order. Each block has whole rows. The keys must be
    /// sorted.
    pub async fn get(&self, selection: &Selection, keys: &[&[u8]]) -> Result<Vec<Bytes>> {
        let get =
            Get { row: Vec::new(), column: selection.columns.clone(), filter: selection.filter.clone() };
        let actions: Vec<_> =
            keys.iter().map(|key| Action { key, kind: Kind::Put, cells: &[], cell_count: 0 }).collect();
        Batch::run(self, &actions, Some(get.encode_to_vec())).await
    }
}

impl<'a> Batch<'a> {
    async fn run(table: &'a Table, actions: &'a [Action<'a>], get: Option<Vec<u8>>) -> Result<Vec<Bytes>> {
        assert!(actions.is_sorted_by_key(|action| action.key), "the actions are sorted by key");
        let is_done = vec![false; actions.len()];
        let mut batch = Self { table, actions, get, is_done, blocks: Vec::new(), failure: None };
        let (mut waiting, mut retry) = (Vec::from_iter(0..actions.len()), Retry::default());
        while !waiting.is_empty() {
            let requests = batch.requests(&waiting).await?;
            let responses =
                join_all(requests.iter().map(|(server, request)| batch.send(server, request))).await;
            for (request, response) in requests.values().zip(responses) {
                batch.handle_response(request, response)?;
            }
            let count = waiting.len();
            waiting.retain(|index| !batch.is_done[*index]);
            if waiting.len() < count {
                retry = Retry::default();
            }
            match batch.failure.take() {
                Some(error) if !error.is("MultiActionResultTooLarge") || waiting.len() == count => {
                    batch.shrink_requests(&error, requests.values());
                    retry.after(error, &table.cluster).await?;
                }
                None if waiting.len() == count => {
                    return Err(Error::Protocol("it has no results".to_owned()));
                }
                _ => {
                    let size = table.actions_max.load(Ordering::Relaxed);
                    table.actions_max.store(ACTIONS_MAX.min(size + size / 4 + 1), Ordering::Relaxed);
                }
            }
        }
        Ok(batch.blocks)
    }

    /// Fills one request for each server. Actions that find no room wait for the next round.
    async fn requests(&mut self, waiting: &[usize]) -> Result<BTreeMap<String, Request>> {
        let actions_max = self.table.actions_max.load(Ordering::Relaxed);
        let mut requests = BTreeMap::<String, Request>::new();
        let mut rest = waiting;
        while let Some(first) = rest.first() {
            let region = match self.table.locate(self.actions[*first].key).await {
                Ok(region) => region,
                Err(error) => return self.record_failure(error).map(|()| requests),
            };
            let count = rest.partition_point(|index| region.keys.ends_after(self.actions[*index].key));
            let request = requests.entry(region.server.clone()).or_default();
            let mut taken = Vec::new();
            for &index in &rest[..count] {
                if request.actions >= actions_max || request.bytes >= REQUEST_BYTES {
                    break;
                }
                request.actions += 1;
                request.bytes += self.actions[index].cells.len();
                taken.push(index);
            }
            if !taken.is_empty() {
                request.regions.push((region, taken));
            }
            rest = &rest[count..];
        }
        Ok(requests)
    }

    async fn send(&self, server: &str, request: &Request) -> Result<(MultiResponse, Bytes)> {
        let region_action = |(region, indices): &(Arc<Region>, Vec<usize>)| RegionAction {
            region: RegionSpecifier::named(region.name.clone()),
            action: indices.iter().map(|index| self.encode(*index)).collect(),
        };
        let message = MultiRequest { region_action: request.regions.iter().map(region_action).collect() };
        let indices = request.regions.iter().flat_map(|(_, indices)| indices);
        let cells: Vec<_> = indices.map(|index| self.actions[*index].cells).collect();
        self.table.cluster.call(server, "Multi", &message, &cells).await
    }

    /// The server takes a mutation's row from its cells.
    fn encode(&self, index: usize) -> proto::Action {
        let Action { key, kind, cell_count, .. } = self.actions[index];
        let mut action = proto::Action { index: index as u32, ..proto::Action::default() };
        if let Some(get) = &self.get {
            let bytes = &mut action.encoded_get;
            encoding::encode_key(1, encoding::WireType::LengthDelimited, bytes);
            encoding::encode_varint(key.len() as u64, bytes);
            bytes.extend(key.iter().chain(get));
        } else {
            let mutate_type = if kind == Kind::Put { PUT } else { DELETE };
            action.mutation = Some(MutationProto { mutate_type, associated_cell_count: cell_count });
        }
        action
    }

    fn handle_response(&mut self, request: &Request, response: Result<(MultiResponse, Bytes)>) -> Result<()> {
        let (response, cells) = match response {
            Ok(response) => response,
            Err(error) => {
                request.regions.iter().for_each(|(region, _)| self.table.forget(region, &error));
                return self.record_failure(error);
            }
        };
        self.blocks.extend(Some(cells).filter(|cells| !cells.is_empty()));
        for ((region, _), result) in request.regions.iter().zip(response.region_action_result) {
            let outcomes = &result.result_or_exception;
            for outcome in outcomes.iter().filter(|outcome| outcome.exception.is_none()) {
                let is_done = self.is_done.get_mut(outcome.index as usize);
                *is_done.ok_or_else(|| Error::Protocol("a result belongs to no action".to_owned()))? = true;
            }
            let mut failed =
                outcomes.iter().filter_map(|outcome| Some((outcome.index, outcome.exception.as_ref()?)));
            let error = match (&result.exception, failed.next()) {
                (Some(thrown), _) => remote_error(thrown, None),
                // One bad row can fail all rows of its region, and then the server does not say which it is.
                (None, Some((index, thrown))) => {
                    let is_row_known = outcomes.len() == 1 || 1 + failed.count() < outcomes.len();
                    remote_error(thrown, self.actions.get(index as usize).filter(|_| is_row_known))
                }
                (None, None) => continue,
            };
            self.table.forget(region, &error);
            self.record_failure(error)?;
        }
        Ok(())
    }

    /// Returns a final error, and notes any other for the end of the round.
    fn record_failure(&mut self, error: Error) -> Result<()> {
        if !error.is_transient() {
            return Err(error);
        }
        self.failure = Some(error);
        Ok(())
    }

    /// Halves requests that a quota has throttled, because one that exceeds the whole quota never passes.
    fn shrink_requests<'r>(&self, error: &Error, requests: impl Iterator<Item = &'r Request>) {
        if let Some(largest) = requests.map(|request| request.actions).max().filter(|_| error.is_throttled())
        {
            self.table.actions_max.store(largest.div_ceil(2), Ordering::Relaxed);
        }
    }
}

fn remote_error(thrown: &NameBytesPair, action: Option<&Action<'_>>) -> Error {
    let mut exception = Exception::new(&thrown.name, &thrown.value, false);
    exception.row = action.map(|action| action.key.to_vec());
    Error::Remote(exception)
}
