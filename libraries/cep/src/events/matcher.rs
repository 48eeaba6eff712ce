//! Follows all partial matches of a key through the key's events, which come in the order of their times.

use std::{fmt, sync::Arc};

use super::{
    builder::{AfterMatchSkip, Condition},
    compiled::{CompiledPattern, Role, stage_and_role},
    key_state::{KeyState, Node, PartialMatch, path},
    pattern_match::Match,
    stage::Contiguity,
    transitions::Transitions,
};
use crate::automaton::Automaton;

/// Each event is tested against every partial match of its key, so more would all but stop the job.
const PARTIAL_MATCHES_MAX: usize = 100_000;

/// Finds the matches of one pattern. One matcher serves any number of keys.
pub struct Matcher<T> {
    pattern: Arc<CompiledPattern<T>>,
    /// Whether no condition reads earlier events.
    is_simple: bool,
    /// Reused for each event.
    meets_simple: Vec<Option<bool>>,
    successors: Vec<PartialMatch>,
}

/// How a partial match has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Matched,
    TimedOut,
}

/// A key has more partial matches than the limit.
#[derive(Debug)]
pub struct TooManyPartialMatches;

impl<T> Matcher<T> {
    /// Creates a matcher, which serves all keys of a subtask.
    pub fn new(pattern: Arc<CompiledPattern<T>>) -> Self {
        let is_simple = pattern
            .conditions
            .iter()
            .flat_map(|stage| stage.when.iter().chain(&stage.until))
            .all(|condition| matches!(condition, Condition::Simple(_)));
        Self { meets_simple: vec![None; pattern.stages.len()], pattern, is_simple, successors: Vec::new() }
    }

    /// Processes a key's next event. `emit` gets each outcome with the time at which it has become certain.
    pub fn process<E: From<TooManyPartialMatches>>(
        &mut self,
        state: &mut KeyState<T>,
        event: T,
        time_ms: i64,
        emit: &mut impl FnMut(Outcome, &Match<'_, T>, i64) -> Result<(), E>,
    ) -> Result<(), E> {
        self.expire(state, time_ms, emit)?;
        self.meets_simple.fill(None);
        self.successors.clear();
        let nodes_before = state.nodes.len();
        let mut index = 0;
        while index <= state.partial.len() {
            let from = state.partial.get(index).copied();
            let successors_before = self.successors.len();
            let complete_before = state.complete.len();
            self.follow(state, from, &event, time_ms);
            index += 1;
            // If the event leaves a partial match as it is, it does so with all that wait at the same place.
            if self.is_simple
                && let Some(from) = from
                && self.successors[successors_before..] == [from]
                && state.complete.len() == complete_before
            {
                let place =
                    |it: &PartialMatch| (it.state, it.open_stage, state.nodes[it.last_node as usize].stage);
                let rest = &state.partial[index..];
                let count = rest.iter().take_while(|other| place(other) == place(&from)).count();
                self.successors.extend_from_slice(&rest[..count]);
                index += count;
            }
            if self.successors.len() + state.complete.len() > PARTIAL_MATCHES_MAX {
                return Err(TooManyPartialMatches.into());
            }
        }
        state.partial.clone_from(&self.successors);
        if state.nodes.len() > nodes_before {
            state.events.push(event);
        }
        self.emit_complete(state, time_ms, emit)?;
        state.compact();
        Ok(())
    }

    /// Ends the partial matches whose time has passed at `time_ms`. At `i64::MAX`, the end of the input, all end.
    pub fn advance<E>(
        &self,
        state: &mut KeyState<T>,
        time_ms: i64,
        emit: &mut impl FnMut(Outcome, &Match<'_, T>, i64) -> Result<(), E>,
    ) -> Result<(), E> {
        self.expire(state, time_ms, emit)?;
        if time_ms == i64::MAX {
            state.partial.clear();
            self.emit_complete(state, time_ms, emit)?;
        }
        state.compact();
        Ok(())
    }

    /// Returns when the first partial match times out.
    pub fn deadline_ms(&self, state: &KeyState<T>) -> Option<i64> {
        Some(state.partial.first()?.start_ms.saturating_add(self.pattern.within_ms?))
    }

    /// Adds the successors of a partial match, or with `None` the partial matches that begin with the event.
    #[inline]
    fn follow(&mut self, state: &mut KeyState<T>, from: Option<PartialMatch>, event: &T, time_ms: i64) {
        let (pattern, event_index) = (&*self.pattern, state.events.len() as u32);
        let (last_node, states) = (from.map(|from| from.last_node), &pattern.automaton.states);
        let from = from.unwrap_or(PartialMatch {
            state: Automaton::initial(false),
            last_node: 0,
            first_event: event_index,
            start_ms: time_ms,
            open_stage: 0,
        });
        let source = &states[from.state as usize];
        let forbidden_by = last_node.and_then(|node| {
            let last_stage = usize::from(state.nodes[node as usize].stage);
            let (earlier, meets_simple) = (view(pattern, state, last_node), &mut self.meets_simple[..]);
            Transitions { pattern, event, earlier, meets_simple }.forbidden_by(source, last_stage)
        });
        for &id in &source.next {
            let target = &states[id as usize];
            let (stage, role) = stage_and_role(target);
            let is_possible = match forbidden_by {
                None => role == Role::Take || last_node.is_some(),
                // As in Flink, the event that completes a match is not between its events.
                Some(Contiguity::NotFollowedBy) => role == Role::Take && target.accepts.is_some(),
                Some(_) => false,
            };
            let (earlier, meets_simple) = (view(pattern, state, last_node), &mut self.meets_simple[..]);
            let mut transitions = Transitions { pattern, event, earlier, meets_simple };
            let Some(open_stage) = is_possible.then(|| transitions.enter(target, from.open_stage)).flatten()
            else {
                continue;
            };
            let mut successor = PartialMatch { state: id, open_stage, ..from };
            if role == Role::Take {
                successor.last_node = state.nodes.len() as u32;
                state.nodes.push(Node { event: event_index, stage: stage as u16, previous: last_node });
            }
            if target.accepts.is_some() {
                complete(state, successor);
            }
            if !target.next.is_empty() && forbidden_by.is_none() {
                self.successors.push(successor);
            }
        }
    }

    /// Goes from deadline to deadline, so that the outcomes do not depend on how often time advances.
    #[inline]
    fn expire<E>(
        &self,
        state: &mut KeyState<T>,
        time_ms: i64,
        emit: &mut impl FnMut(Outcome, &Match<'_, T>, i64) -> Result<(), E>,
    ) -> Result<(), E> {
        while let Some(deadline_ms) = self.deadline_ms(state).filter(|deadline_ms| *deadline_ms <= time_ms) {
            let start_ms = state.partial[0].start_ms;
            let count = state.partial.iter().take_while(|partial| partial.start_ms == start_ms).count();
            let is_match =
                |partial: &PartialMatch| self.pattern.automaton.states[partial.state as usize].accepts_at_end;
            // The same events may wait in several states, and have one outcome.
            state.partial[..count].sort_by_key(|partial| (partial.last_node, !is_match(partial)));
            let mut previous_node = None;
            for index in 0..count {
                let partial = state.partial[index];
                if previous_node.replace(partial.last_node) == Some(partial.last_node) {
                    continue;
                }
                if is_match(&partial) {
                    complete(state, partial);
                } else {
                    emit(Outcome::TimedOut, &view(&self.pattern, state, previous_node), deadline_ms)?;
                }
            }
            state.partial.drain(..count);
            self.emit_complete(state, deadline_ms, emit)?;
        }
        Ok(())
    }

    /// Emits the matches that no other can discard any more.
    #[inline]
    fn emit_complete<E>(
        &self,
        state: &mut KeyState<T>,
        time_ms: i64,
        emit: &mut impl FnMut(Outcome, &Match<'_, T>, i64) -> Result<(), E>,
    ) -> Result<(), E> {
        while let Some(&matched) = state.complete.front() {
            let has_earlier =
                state.partial.first().is_some_and(|first| first.first_event < matched.first_event);
            if has_earlier && self.pattern.skip != AfterMatchSkip::NoSkip {
                break;
            }
            state.complete.pop_front();
            emit(Outcome::Matched, &view(&self.pattern, state, Some(matched.last_node)), time_ms)?;
            if let Some(first_event) = self.skip_to(state, matched) {
                let is_skipped = |other: &PartialMatch| other.first_event < first_event;
                state.partial.drain(..state.partial.partition_point(is_skipped));
                state.complete.drain(..state.complete.partition_point(is_skipped));
            }
        }
        Ok(())
    }

    /// Returns the first event at which another match may begin after `matched`.
    fn skip_to(&self, state: &KeyState<T>, matched: PartialMatch) -> Option<u32> {
        let events_of = |name| {
            let nodes = path(&state.nodes, Some(matched.last_node));
            let nodes = nodes.filter(move |node| self.pattern.stages[usize::from(node.stage)].name == name);
            nodes.map(|node| node.event)
        };
        match self.pattern.skip {
            AfterMatchSkip::NoSkip => None,
            AfterMatchSkip::ToNext => Some(matched.first_event + 1),
            AfterMatchSkip::PastLastEvent => Some(state.nodes[matched.last_node as usize].event + 1),
            AfterMatchSkip::ToFirst(stage) => events_of(stage).last(),
            AfterMatchSkip::ToLast(stage) => events_of(stage).next(),
        }
    }
}

fn complete<T>(state: &mut KeyState<T>, matched: PartialMatch) {
    let index = state.complete.partition_point(|other| other.first_event <= matched.first_event);
    state.complete.insert(index, matched);
}

#[inline]
fn view<'a, T>(
    pattern: &'a CompiledPattern<T>,
    state: &'a KeyState<T>,
    last_node: Option<u32>,
) -> Match<'a, T> {
    Match { stages: &pattern.stages, events: &state.events, nodes: &state.nodes, last_node }
}

impl fmt::Display for TooManyPartialMatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the pattern has more than {PARTIAL_MATCHES_MAX} partial matches: shorten them with `within` or `until`, \
             discard some with `after_match`, or do without `followed_by_any` and `allow_combinations`"
        )
    }
}

impl std::error::Error for TooManyPartialMatches {}
