//! Only one JobManager acts as the leader in a term, and no worker returns to an older term.

use std::collections::BTreeMap;

use thalweg_graph::{Term, WorkerId};

use super::Invariant;
use crate::event::Event;

/// Tracks the leader of each term and the newest term that each worker has accepted.
#[derive(Default)]
pub struct OneLeaderPerTerm {
    leaders: BTreeMap<Term, u64>,
    worker_terms: BTreeMap<WorkerId, Term>,
}

impl Invariant for OneLeaderPerTerm {
    fn name(&self) -> &'static str {
        "one leader per term acts"
    }

    fn observe(&mut self, event: &Event) -> Result<(), String> {
        let (member, term) = match event {
            Event::Leads { member, term } => (*member, *term),
            Event::Follows { worker, member, term } => {
                let newest = self.worker_terms.entry(worker.clone()).or_insert(*term);
                if *term < *newest {
                    return Err(format!("{worker} obeys term {} after term {}", term.0, newest.0));
                }
                *newest = *term;
                (*member, *term)
            }
            _ => return Ok(()),
        };
        match *self.leaders.entry(term).or_insert(member) {
            first if first == member => Ok(()),
            first => Err(format!("jm-{first} and jm-{member} both act in term {}", term.0)),
        }
    }
}
