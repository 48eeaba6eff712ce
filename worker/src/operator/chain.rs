//! The operator chain of a streaming vertex. The task feeds it rows, watermarks and timer calls, and sends
//! its output downstream.
//!
//! Every call returns a bounded part of the output. The task takes the rest with [`Chain::emit_more`] before it
//! makes another.

use std::{
    collections::{BTreeSet, VecDeque},
    ops::Range,
};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use datafusion::error::Result;

use super::traits::{Element, Next, Operator, PairOperator, Side, SplitChange, process};
use crate::{
    late_rows::LateOutput,
    state::{Restored, Snapshot, key_group::KeyGroup},
    watermark::Watermark,
};

/// A sequence of one-input operators, optionally headed by a two-input operator.
pub struct Chain {
    /// The two-input operator at the head, with its state uid.
    pub(super) pair: Option<(String, Box<dyn PairOperator>)>,
    /// The state uid of each of `operators`; empty for a stateless one.
    uids: Vec<String>,
    operators: Vec<Box<dyn Operator>>,
    /// For each of `operators`, the input that waits until its pending output has been taken.
    queues: Vec<VecDeque<Element>>,
    /// A call to all operators that waits likewise, and the first operator that has not had it.
    pending_call: Option<(OperatorCall, usize)>,
    pub(super) schema: SchemaRef,
    /// Collects the late rows of all operators, if the job has a late-rows table.
    pub(super) late: Option<LateOutput>,
}

/// What every operator is told, in chain order.
#[derive(Clone, Copy)]
enum OperatorCall {
    Split(SplitChange),
    BeforeBarrier,
    Wake { now_ms: i64 },
}

impl Chain {
    /// Creates a chain without operators for rows of `schema`.
    pub(super) fn new(schema: SchemaRef, late: Option<LateOutput>) -> Self {
        Self {
            pair: None,
            uids: Vec::new(),
            operators: Vec::new(),
            queues: Vec::new(),
            pending_call: None,
            schema,
            late,
        }
    }

    pub(super) fn push(&mut self, uid: String, operator: Box<dyn Operator>) {
        self.uids.push(uid);
        self.operators.push(operator);
        self.queues.push(VecDeque::new());
    }

    /// Returns the output schema of the last operator.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// Processes a batch and appends the output to `out`. A one-input chain ignores `side`.
    pub fn rows(&mut self, side: Side, batch: RecordBatch, out: &mut Vec<Element>) -> Result<()> {
        let mut next = Next::with_queues(&mut self.operators, &mut self.queues, out);
        match &mut self.pair {
            Some((_, pair)) => pair.process_batch(side, batch, &mut next),
            None => next.rows(batch),
        }
    }

    /// Processes a watermark and appends the output to `out`.
    pub fn watermark(&mut self, watermark: Watermark, out: &mut Vec<Element>) -> Result<()> {
        let mut next = Next::with_queues(&mut self.operators, &mut self.queues, out);
        match &mut self.pair {
            Some((_, pair)) => pair.handle_watermark(watermark, &mut next),
            None => next.watermark(watermark),
        }
    }

    /// Appends the next part of any pending output to `out`, and returns whether there was any. Call it until
    /// it returns `false` before passing in more input.
    pub fn emit_more(&mut self, out: &mut Vec<Element>) -> Result<bool> {
        // Start downstream: an operator must drain its pending output before it receives more input.
        if let Some(at) = self.last_pending() {
            let input = if self.operators[at].has_more() { None } else { self.queues[at].pop_front() };
            let (operator, mut next) = self.operator(at, out);
            match input {
                Some(element) => process(operator, element, &mut next)?,
                None => operator.emit_more(&mut next)?,
            }
            return Ok(true);
        }
        if let Some((call, first)) = self.pending_call.take() {
            return self.call_each(call, first, out).map(|()| true);
        }
        match self.pair.as_mut().filter(|(_, pair)| pair.has_more()) {
            Some((_, pair)) => pair
                .emit_more(&mut Next::with_queues(&mut self.operators, &mut self.queues, out))
                .map(|()| true),
            None => Ok(false),
        }
    }

    /// Signals that the input is idle, so downstream watermarks need not wait for it.
    pub fn idle(&mut self, out: &mut Vec<Element>) -> Result<()> {
        Next::with_queues(&mut self.operators, &mut self.queues, out).idle()
    }

    /// Notifies every operator that a source split has changed its status.
    pub fn split(&mut self, split: SplitChange, out: &mut Vec<Element>) -> Result<()> {
        self.call_each(OperatorCall::Split(split), 0, out)
    }

    /// Flushes buffered rows that are not part of checkpointed state into `out`.
    pub fn before_barrier(&mut self, out: &mut Vec<Element>) -> Result<()> {
        self.call_each(OperatorCall::BeforeBarrier, 0, out)
    }

    /// Makes every operator spill the state that exceeds its current budget.
    pub fn handle_memory_pressure(&mut self) -> Result<()> {
        if let Some((_, pair)) = &mut self.pair {
            pair.handle_memory_pressure()?;
        }
        self.operators.iter_mut().try_for_each(|operator| operator.handle_memory_pressure())
    }

    /// Returns whether an operator needs no more input, such as a `LIMIT` that has been reached.
    pub fn is_over(&self) -> bool {
        self.operators.iter().any(|operator| operator.is_over())
    }

    /// Returns the number of late rows that the operators have dropped.
    pub fn late_rows(&self) -> u64 {
        let pair = self.pair.as_ref().map_or(0, |(_, pair)| pair.late_rows());
        pair + self.operators.iter().map(|operator| operator.late_rows()).sum::<u64>()
    }

    /// Takes the late rows collected since the last call, formatted for the late-rows table.
    pub fn take_late(&self) -> Vec<RecordBatch> {
        self.late.as_ref().map(LateOutput::take).unwrap_or_default()
    }

    /// Returns whether an operator accepts no more rows until a lookup completes.
    pub fn is_full(&self) -> bool {
        self.operators.iter().any(|operator| operator.is_full())
    }

    /// Returns whether pending output would enter a full lookup join.
    pub fn is_blocked(&self) -> bool {
        let has_output =
            || self.last_pending().is_some() || self.pair.as_ref().is_some_and(|(_, pair)| pair.has_more());
        self.is_full()
            && has_output()
            && self.operators[self.after_pending()..].iter().any(|operator| operator.is_full())
    }

    /// Returns whether any rows are waiting for an asynchronous lookup.
    pub fn is_waiting(&self) -> bool {
        self.operators.iter().any(|operator| operator.is_waiting())
    }

    /// Lets operators process lookup responses, last operator first. Operators upstream of a full one are
    /// skipped. So are those upstream of pending output, whose successors may have flushed for a barrier already.
    pub fn poll_lookups(&mut self, out: &mut Vec<Element>) -> Result<()> {
        for at in (self.after_pending()..self.operators.len()).rev() {
            if self.operators[at + 1..].iter().any(|operator| operator.is_full()) {
                break;
            }
            let (operator, mut next) = self.operator(at, out);
            operator.poll_lookups(&mut next)?;
        }
        Ok(())
    }

    /// Returns the earliest processing-time timer of any operator.
    pub fn wake_at_ms(&self) -> Option<i64> {
        self.operators.iter().filter_map(|operator| operator.wake_at_ms()).min()
    }

    /// Fires the processing-time timers that are due at `now_ms`.
    pub fn wake(&mut self, now_ms: i64, out: &mut Vec<Element>) -> Result<()> {
        self.call_each(OperatorCall::Wake { now_ms }, 0, out)
    }

    /// Returns the uid and a state snapshot of each operator, in chain order.
    pub fn snapshot(&mut self) -> Result<Vec<(String, Snapshot)>> {
        let mut states = Vec::with_capacity(self.operators.len() + 1);
        if let Some((uid, pair)) = &mut self.pair {
            states.push((uid.clone(), pair.snapshot()?));
        }
        for (uid, operator) in self.uids.iter().zip(&mut self.operators) {
            states.push((uid.clone(), operator.snapshot()?));
        }
        Ok(states)
    }

    /// Returns the uids of the stateful operators.
    pub fn uids(&self) -> impl Iterator<Item = &str> {
        let uids = self.pair.iter().map(|(uid, _)| uid.as_str()).chain(self.uids.iter().map(String::as_str));
        uids.filter(|uid| !uid.is_empty())
    }

    /// Removes the last operator that had finished in the restored checkpoint, and all operators before it.
    /// They have no state left and can produce no more output. Returns their uids.
    pub fn without_finished(&mut self, has_finished: impl Fn(&str) -> bool) -> BTreeSet<String> {
        let last = self.uids.iter().rposition(|uid| has_finished(uid));
        if last.is_none() && !self.pair.as_ref().is_some_and(|(uid, _)| has_finished(uid)) {
            return BTreeSet::new();
        }
        let count = last.map_or(0, |last| last + 1);
        self.operators.drain(..count);
        self.queues.drain(..count);
        let pair = self.pair.take().map(|(uid, _)| uid);
        self.uids.drain(..count).chain(pair).filter(|uid| !uid.is_empty()).collect()
    }

    /// Returns the uids of the operators that restore their state one chunk at a time.
    pub fn uids_in_parts(&self) -> impl Iterator<Item = &str> {
        let pair =
            self.pair.iter().filter(|(_, pair)| pair.takes_state_in_parts()).map(|(uid, _)| uid.as_str());
        let operators = self.uids.iter().zip(&self.operators);
        let operators = operators.filter(|(_, operator)| operator.takes_state_in_parts());
        pair.chain(operators.map(|(uid, _)| uid.as_str()))
    }

    /// Names the subtask's key groups before a restore.
    pub fn own_key_groups(&mut self, groups: Range<KeyGroup>) {
        if let Some((_, pair)) = &mut self.pair {
            pair.own_key_groups(groups);
        }
    }

    /// Restores part of the state of an operator listed by [`Self::uids_in_parts`].
    pub fn restore_part(&mut self, uid: &str, part: Restored) -> Result<()> {
        if let Some((_, pair)) = self.pair.as_mut().filter(|(known, _)| known == uid) {
            return pair.restore(part);
        }
        match self.uids.iter().position(|known| known == uid) {
            Some(at) => self.operators[at].restore(part),
            None => Ok(()),
        }
    }

    /// Restores each operator from the state that `restored` returns for its uid.
    pub fn restore(&mut self, mut restored: impl FnMut(&str) -> Restored) -> Result<()> {
        if let Some((uid, pair)) = &mut self.pair {
            pair.restore(restored(uid))?;
        }
        self.uids
            .iter()
            .zip(&mut self.operators)
            .try_for_each(|(uid, operator)| operator.restore(restored(uid)))
    }

    /// Calls the operators from `first` on. Each has processed its predecessor's output before its own call.
    fn call_each(&mut self, call: OperatorCall, first: usize, out: &mut Vec<Element>) -> Result<()> {
        for at in first..self.operators.len() {
            if self.last_pending().is_some() {
                self.pending_call = Some((call, at));
                break;
            }
            let (operator, mut next) = self.operator(at, out);
            match call {
                OperatorCall::Split(split) => operator.handle_split(split, &mut next)?,
                OperatorCall::BeforeBarrier => operator.before_barrier(&mut next)?,
                OperatorCall::Wake { now_ms }
                    if operator.wake_at_ms().is_some_and(|at_ms| at_ms <= now_ms) =>
                {
                    operator.handle_timer(now_ms, &mut next)?;
                }
                OperatorCall::Wake { .. } => {}
            }
        }
        Ok(())
    }

    /// Returns the last operator with pending output or queued input.
    fn last_pending(&self) -> Option<usize> {
        (0..self.operators.len()).rfind(|at| self.operators[*at].has_more() || !self.queues[*at].is_empty())
    }

    fn after_pending(&self) -> usize {
        self.last_pending().map_or(0, |at| at + 1)
    }

    /// Returns an operator and its output.
    fn operator<'a>(&'a mut self, at: usize, out: &'a mut Vec<Element>) -> (&'a mut dyn Operator, Next<'a>) {
        let (upto, rest) = self.operators.split_at_mut(at + 1);
        (upto[at].as_mut(), Next::with_queues(rest, &mut self.queues[at + 1..], out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::testing::{batch, rows_of, schema};

    /// Emits each batch ten times, one at a time. Before a barrier, it emits two batches at once.
    struct RepeatingOperator {
        id: i64,
        pending: Vec<RecordBatch>,
    }

    impl Operator for RepeatingOperator {
        fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
            self.pending = vec![batch; 10];
            Ok(())
        }

        fn has_more(&self) -> bool {
            !self.pending.is_empty()
        }

        fn emit_more(&mut self, next: &mut Next<'_>) -> Result<()> {
            next.rows(self.pending.pop().unwrap())
        }

        fn before_barrier(&mut self, next: &mut Next<'_>) -> Result<()> {
            (0..2).try_for_each(|at| next.rows(batch(&schema(&["id"], "t"), &[[self.id, at]])))
        }
    }

    /// Is full with one batch, which it emits when it is polled.
    struct OneBatchLookup(Option<RecordBatch>);

    impl Operator for OneBatchLookup {
        fn process_batch(&mut self, batch: RecordBatch, _: &mut Next<'_>) -> Result<()> {
            assert!(self.0.replace(batch).is_none());
            Ok(())
        }

        fn is_full(&self) -> bool {
            self.0.is_some()
        }

        fn poll_lookups(&mut self, next: &mut Next<'_>) -> Result<()> {
            self.0.take().map_or(Ok(()), |batch| next.rows(batch))
        }
    }

    #[test]
    fn pending_output_waits_only_for_lookups_downstream_of_it() {
        let schema = schema(&["id"], "t");
        let rows = batch(&schema, &[[1, 1]]);
        let mut chain = Chain::new(schema, None);
        chain.push(String::new(), Box::new(OneBatchLookup(Some(rows.clone()))));
        chain.push(String::new(), Box::new(RepeatingOperator { id: 0, pending: vec![rows; 3] }));
        chain.push(String::new(), Box::new(OneBatchLookup(None)));
        let mut out = Vec::new();
        while chain.emit_more(&mut out).unwrap() {
            if chain.is_blocked() {
                chain.poll_lookups(&mut out).unwrap();
            }
            assert!(!chain.is_blocked());
        }
        assert_eq!(out.len(), 2);
    }

    #[test]
    fn operators_that_multiply_rows_emit_in_order_and_in_bounded_parts() {
        let mut chain = Chain::new(schema(&["id"], "t"), None);
        (0..3).for_each(|id| {
            chain.push(String::new(), Box::new(RepeatingOperator { id, pending: Vec::new() }))
        });
        let mut out = Vec::new();
        let mut rows = Vec::new();
        chain.before_barrier(&mut out).unwrap();
        while chain.emit_more(&mut out).unwrap() {
            assert!(out.len() <= 2, "{} batches at once", out.len());
            rows.extend(rows_of(&std::mem::take(&mut out)));
        }
        assert_eq!(rows.len(), 222);
        assert!(rows.is_sorted());
    }
}
