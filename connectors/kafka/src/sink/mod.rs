//! The Kafka sink.
//!
//! With `sink.delivery-guarantee` = `exactly-once`, each subtask writes one transaction per checkpoint, and
//! the JobManager commits it when the checkpoint completes. The committable holds the transactional id,
//! producer id and epoch, so the commit works even if the worker has died.
//!
//! Each id belongs to one attempt (see `ids`), so a zombie attempt cannot abort its successor's transactions.
//! A new attempt aborts the transactions that earlier ones left open, and each commit aborts any they opened
//! since.

mod committable;
mod ids;
mod coordinator;
mod producer;
mod written_metadata;
mod records;
mod slow_start;
mod plain;
mod probing;
mod transactions;
mod outcome;
mod transactional;
mod commit;
mod open_transactions;
mod target;

pub use self::{
    commit::{abort, commit},
    open_transactions::{OpenTransaction, TransactionAdmin},
    target::{open, validate},
};
