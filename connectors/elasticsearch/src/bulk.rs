//! Writes one flush of documents with bulk requests, and retries the actions that fail temporarily.
//!
//! A flush has at most one action for a document, and ends before the next begins. So a retry cannot reorder
//! the changes of a key.

use std::{collections::VecDeque, fmt::Display, time::Duration};

use arrow::array::{AsArray as _, RecordBatch};
use async_trait::async_trait;
use serde::Serialize;
use thalweg_connector_core::{
    error::{Error, Result},
    guarantees::LossPolicy,
    outage,
};
use thalweg_database::{
    buffer::{FlushOptions, FlushTarget},
    changes::Changes,
};
use thalweg_graph::FailureKind;
use thalweg_net::Backoff;

use crate::{
    client::{BulkClient, RequestError},
    options::{MAX_RETRIES, SinkOptions},
    response::{ErrorScope, ServerError},
};

/// The columns of the rows that a [`BulkTarget`] gets. The first two are their key.
pub const COLUMNS: [&str; 3] = ["index", "id", "document"];

/// The server refuses the whole request if one id is longer.
const ID_BYTES_MAX: usize = 512;

/// The length at which a document or a name is truncated in an error.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// A failure that stops the writer. The text names the cluster.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to `{hosts}`: {reason}")]
struct WriteError {
    hosts: String,
    reason: String,
}

/// Sends the changes of a buffer to one cluster.
pub struct BulkTarget {
    pub client: BulkClient,
    pub options: SinkOptions,
    /// The limits of one request.
    pub limits: FlushOptions,
    pub policy: LossPolicy,
    pub has_key: bool,
    /// A document that sets the columns with maps to NULL. The server merges objects, so without it an update
    /// would keep the entries that a map has lost.
    pub cleared_maps: Option<String>,
}

/// The change of one document.
#[derive(Clone, Copy)]
struct Action<'a> {
    index: &'a str,
    id: &'a str,
    /// `None` for a delete.
    document: Option<&'a str>,
}

#[derive(Serialize)]
struct ActionMetadata<'a> {
    #[serde(rename = "_index")]
    index: &'a str,
    #[serde(rename = "_type", skip_serializing_if = "Option::is_none")]
    document_type: Option<&'a str>,
    #[serde(rename = "_id", skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_on_conflict: Option<u32>,
}

/// The actions of one request, each with its number of operations.
#[derive(Default)]
struct BulkRequest<'a> {
    actions: Vec<(Action<'a>, usize)>,
    body: Vec<u8>,
}

/// The actions that must be sent again, and why the last of them failed.
struct Retry<'a> {
    actions: Vec<Action<'a>>,
    reason: String,
}

#[async_trait]
impl FlushTarget for BulkTarget {
    async fn write(&mut self, changes: &Changes) -> Result<u64> {
        let mut pending = self.valid_actions(changes)?;
        let mut bytes = 0;
        let mut backoff = self.options.backoff.clone();
        let mut retries_left = self.options.max_retries;
        while !pending.is_empty() {
            let request = self.next_request(&mut pending);
            bytes += request.body.len() as u64;
            let retry = match self.client.send(&request.body, request.operations()).await {
                Err(RequestError::TooLarge(_)) if request.actions.len() > 1 => {
                    self.limits.max_bytes = request.body.len() / 2;
                    put_back(request.all_actions(), &mut pending);
                    continue;
                }
                Err(RequestError::TooLarge(error)) => {
                    self.reject(&[(request.actions[0].0, error)]).map(|()| None)?
                }
                Err(RequestError::Permanent(reason)) => {
                    return Err(self.error(FailureKind::Deterministic, reason));
                }
                Err(RequestError::Stalled) => {
                    let reason = "a request got no answer within `socket.timeout`".to_owned();
                    let report = format!("{reason}, {}, or raise that timeout", self.doubt());
                    if self.has_key {
                        self.policy.found(report)?;
                    } else {
                        self.policy.possible(report);
                    }
                    Some(Retry { actions: request.all_actions(), reason })
                }
                Err(RequestError::Temporary { reason, is_in_doubt }) => {
                    if is_in_doubt {
                        self.policy.possible(format!("a request got no answer, {}", self.doubt()));
                    }
                    Some(Retry { actions: request.all_actions(), reason })
                }
                Ok(results) => {
                    let errors = results
                        .iter()
                        .map(|result| Some(ServerError::new(result.status, result.error.as_ref()?)));
                    self.handle_errors(&request, errors)?
                }
            };
            if retry.as_ref().is_none_or(|retry| retry.actions.len() < request.actions.len()) {
                backoff = self.options.backoff.clone();
                retries_left = self.options.max_retries;
            }
            let Some(Retry { actions, reason }) = retry else { continue };
            if retries_left == 0 {
                return Err(self.error(
                    FailureKind::Unreachable,
                    format!("{reason}; `{MAX_RETRIES}` sets how long to try"),
                ));
            }
            outage::warn(
                format!("the cluster at `{}`", self.client.hosts()),
                &reason,
                total_delay(&backoff, retries_left),
            );
            backoff.wait().await;
            retries_left -= 1;
            put_back(actions, &mut pending);
        }
        Ok(bytes)
    }
}

impl BulkTarget {
    /// Says what may follow from repeating a request that had no answer.
    fn doubt(&self) -> &'static str {
        if self.has_key {
            "so a node may still run it after a later change of its keys; ask the administrator to check the nodes"
        } else {
            "so its rows may be written twice; declare a primary key to avoid that"
        }
    }

    /// Rejects the actions for which the server would refuse a whole request, or choose another index.
    fn valid_actions<'a>(&self, changes: &'a Changes) -> Result<VecDeque<Action<'a>>> {
        let mut valid = VecDeque::new();
        let mut rejected = Vec::new();
        for action in actions(&changes.deletes).chain(actions(&changes.upserts)) {
            let problem = if self.has_key && !(1..=ID_BYTES_MAX).contains(&action.id.len()) {
                format!(
                    "its id has {} bytes, and needs 1 to {ID_BYTES_MAX}; filter or hash such keys",
                    action.id.len()
                )
            } else if action.index.is_empty() || action.index.starts_with('<') {
                "that is no name of an index; correct the option `index`, or the column that it names"
                    .to_owned()
            } else {
                valid.push_back(action);
                continue;
            };
            rejected.extend(action.document.map(|_| (action, problem)));
        }
        self.reject(&rejected)?;
        Ok(valid)
    }

    /// Takes as many actions as the limits allow, and at least one.
    fn next_request<'a>(&self, pending: &mut VecDeque<Action<'a>>) -> BulkRequest<'a> {
        let mut request = BulkRequest::default();
        while request.actions.len() < self.limits.max_rows
            && let Some(action) = pending.pop_front()
        {
            let start = request.body.len();
            let operations = self.encode(action, &mut request.body);
            if start > 0 && request.body.len() > self.limits.max_bytes {
                request.body.truncate(start);
                pending.push_front(action);
                break;
            }
            request.actions.push((action, operations));
        }
        request
    }

    /// Appends the action's lines, and returns its number of operations.
    fn encode(&self, action: Action<'_>, body: &mut Vec<u8>) -> usize {
        let mut append = |operation: &str, source: &[&str]| {
            let metadata = ActionMetadata {
                index: action.index,
                document_type: self.options.document_type.as_deref(),
                id: self.has_key.then_some(action.id),
                retry_on_conflict: self.options.retries_on_conflict.filter(|_| operation == "update"),
            };
            body.extend_from_slice(format!("{{\"{operation}\":").as_bytes());
            serde_json::to_writer(&mut *body, &metadata).expect("strings are always written to a vector");
            body.extend_from_slice(b"}\n");
            source.iter().for_each(|part| body.extend_from_slice(part.as_bytes()));
        };
        match action.document {
            None => append("delete", &[]),
            Some(document) if !self.has_key => append("index", &[document, "\n"]),
            Some(document) => {
                if let Some(cleared) = &self.cleared_maps {
                    append("update", &["{\"doc\":", cleared, "}\n"]);
                }
                // Like Flink's update, this keeps the fields that the table does not declare.
                append("update", &["{\"doc_as_upsert\":true,\"doc\":", document, "}\n"]);
                return 1 + usize::from(self.cleared_maps.is_some());
            }
        }
        1
    }

    /// `errors` has an entry for each operation of the request.
    fn handle_errors<'a>(
        &self,
        request: &BulkRequest<'a>,
        mut errors: impl Iterator<Item = Option<ServerError>>,
    ) -> Result<Option<Retry<'a>>> {
        let mut retried = Vec::new();
        let mut reason = None;
        let mut rejected = Vec::new();
        for &(action, operations) in &request.actions {
            let mut errors: Vec<_> = errors.by_ref().take(operations).collect();
            if let Some(error) = errors.iter().flatten().find(|error| error.scope() == ErrorScope::Temporary)
            {
                reason = Some(error.to_string());
                retried.push(action);
                continue;
            }
            // Clearing the maps fails for a new document, so only the last operation counts.
            match errors.pop().flatten() {
                None => {}
                Some(error) if action.document.is_none() && error.status == 404 => {}
                Some(error) if error.scope() == ErrorScope::Document => rejected.push((action, error)),
                Some(error) => {
                    let reason = format!("index `{}`: {error}", shortened(action.index));
                    return Err(self.error(FailureKind::Deterministic, reason));
                }
            }
        }
        self.reject(&rejected)?;
        Ok(reason.map(|reason| Retry { actions: retried, reason }))
    }

    /// Fails, or warns once for all if the table allows skipping documents.
    fn reject(&self, rejected: &[(Action<'_>, impl Display)]) -> Result<()> {
        let Some((first, problem)) = rejected.first() else { return Ok(()) };
        let others = match rejected.len() - 1 {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let index = shortened(first.index);
        let document = shortened(first.document.unwrap_or(first.id));
        let report = format!("index `{index}` rejects the document {document}{others}: {problem}");
        if !self.options.ignores_rejections {
            return self.policy.found(report);
        }
        self.policy.possible(report);
        Ok(())
    }

    fn error(&self, kind: FailureKind, reason: String) -> Error {
        Error::external(kind, WriteError { hosts: self.client.hosts(), reason })
    }
}

impl<'a> BulkRequest<'a> {
    fn operations(&self) -> usize {
        self.actions.iter().map(|(_, operations)| operations).sum()
    }

    fn all_actions(&self) -> Vec<Action<'a>> {
        self.actions.iter().map(|(action, _)| *action).collect()
    }
}

/// `rows` has the [`COLUMNS`], or for deletes only their key.
fn actions(rows: &RecordBatch) -> impl Iterator<Item = Action<'_>> {
    let text = move |column: usize, row| rows.column(column).as_string::<i64>().value(row);
    let has_documents = rows.num_columns() == COLUMNS.len();
    (0..rows.num_rows()).map(move |row| Action {
        index: text(0, row),
        id: text(1, row),
        document: has_documents.then(|| text(2, row)),
    })
}

fn put_back<'a>(actions: Vec<Action<'a>>, pending: &mut VecDeque<Action<'a>>) {
    actions.into_iter().rev().for_each(|action| pending.push_front(action));
}

/// Returns how long the retries wait in all. It counts only the first 10,000.
fn total_delay(backoff: &Backoff, retries: u64) -> Duration {
    let mut backoff = backoff.clone();
    (0..retries.min(10_000)).fold(Duration::ZERO, |total, _| total.saturating_add(backoff.next_delay()))
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARACTERS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
