//! The membership plan: which JobManager containers are alive, and the next change that the quorum needs.
//!
//! The number of voters stays odd. Two voters stop if either fails, so they are less available than one.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;

use super::settings::Settings;
use crate::id::ContainerId;

/// How long to wait for a voter's replacement before shrinking the quorum. By default YARN kills a preempted
/// container after 15 s.
const REPLACEMENT_WAIT: Duration = Duration::from_secs(10);
/// Calls of `join` that a JobManager may miss and still be added or promoted.
const MISSED_JOINS_MAX: u32 = 3;

/// A member of the Raft group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub id: u64,
    pub address: String,
    pub votes: bool,
}

#[derive(Debug, PartialEq)]
pub(super) enum Change {
    AddLearner(u64, String),
    RemoveLearner(u64),
    SetVoters(BTreeSet<u64>),
}

#[derive(Default)]
pub(super) struct QuorumPlanner {
    member_states: BTreeMap<u64, MemberState>,
    reviewed_at: Option<Instant>,
    short_since: Option<Instant>,
}

struct MemberState {
    container: ContainerId,
    /// Known once the JobManager has called this leader.
    address: Option<String>,
    silent_since: Instant,
}

/// Returns the Raft id of the JobManager in `container`. YARN numbers containers anew for each attempt and
/// each ResourceManager epoch, so both are part of it.
pub(super) fn member_id(container: ContainerId) -> u64 {
    let (epoch, number) = ((container.sequence >> 40) as u16, container.sequence as u32);
    u64::from((container.attempt - 1) as u16) << 48 | u64::from(epoch) << 32 | u64::from(number)
}

impl QuorumPlanner {
    /// Notes a sign of life.
    pub fn hear(&mut self, container: ContainerId, address: String, now: Instant) {
        let member_state = MemberState { container, address: Some(address), silent_since: now };
        self.member_states.insert(member_id(container), member_state);
    }

    /// Tracks exactly `containers`, and returns those that have been silent for too long.
    pub fn review(
        &mut self,
        containers: &[ContainerId],
        members: &[Member],
        settings: &Settings,
        now: Instant,
    ) -> Vec<ContainerId> {
        self.member_states.retain(|_, member_state| containers.contains(&member_state.container));
        for &container in containers {
            let member_state = MemberState { container, address: None, silent_since: now };
            self.member_states.entry(member_id(container)).or_insert(member_state);
        }
        // A leader that was paused must first hear the calls that have queued up.
        if self.reviewed_at.replace(now).is_some_and(|last| now - last > settings.silence_timeout / 2) {
            return Vec::new();
        }
        let silent = self.member_states.iter().filter(|(id, member_state)| {
            let has_started =
                member_state.address.is_some() || members.iter().any(|member| member.id == **id);
            let timeout = if has_started { settings.silence_timeout } else { settings.start_timeout };
            now - member_state.silent_since > timeout
        });
        silent.map(|(_, member_state)| member_state.container).collect()
    }

    /// Returns the next change for `leader` to make.
    pub fn plan(
        &mut self,
        members: &[Member],
        leader: u64,
        settings: &Settings,
        now: Instant,
    ) -> Option<Change> {
        let recent = settings.join_interval * MISSED_JOINS_MAX;
        let heard =
            self.member_states.iter().filter(|(_, member_state)| now - member_state.silent_since <= recent);
        let alive: BTreeMap<_, _> =
            heard.filter_map(|(id, member_state)| Some((*id, member_state.address.as_ref()?))).collect();
        let (mut tracked, gone): (Vec<_>, Vec<_>) =
            members.iter().partition(|member| self.member_states.contains_key(&member.id));
        if let Some(learner) = gone.iter().find(|member| !member.votes) {
            return Some(Change::RemoveLearner(learner.id));
        }
        // One process must not count as two members, so a reused address waits until its former owner is out.
        let is_new =
            |id: u64, address: &str| members.iter().all(|old| old.id != id && old.address != address);
        if let Some((id, address)) = alive.iter().find(|(id, address)| is_new(**id, address)) {
            return Some(Change::AddLearner(*id, address.to_string()));
        }

        tracked.retain(|member| member.votes || alive.contains_key(&member.id));
        tracked.sort_by_key(|member| (member.id != leader, !member.votes, !alive.contains_key(&member.id)));
        if tracked.len().is_multiple_of(2) {
            tracked.pop()?;
        }
        let wanted: BTreeSet<_> = tracked.iter().map(|member| member.id).collect();
        let voters: BTreeSet<_> =
            members.iter().filter(|member| member.votes).map(|voter| voter.id).collect();
        self.short_since = (wanted.len() < voters.len()).then(|| self.short_since.unwrap_or(now));
        let awaits_replacement = self.short_since.is_some_and(|since| now - since < REPLACEMENT_WAIT);
        (wanted != voters && !awaits_replacement).then_some(Change::SetVoters(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings::from_options(&Default::default()).unwrap()
    }

    fn container(number: u64) -> ContainerId {
        format!("container_1_0001_01_{number:06}").parse().unwrap()
    }

    fn members(voters: &[u64], learners: &[u64]) -> Vec<Member> {
        let member = |id: &u64| Member { id: *id, address: format!("a:{id}"), votes: voters.contains(id) };
        voters.iter().chain(learners).map(member).collect()
    }

    /// Returns the plan of leader 1 at once, and after waiting for a replacement.
    fn plans(alive: &[u64], voters: &[u64], learners: &[u64]) -> [Option<Change>; 2] {
        let (mut planner, start) = (QuorumPlanner::default(), Instant::now());
        [start, start + REPLACEMENT_WAIT].map(|now| {
            alive.iter().for_each(|id| planner.hear(container(*id), format!("a:{id}"), now));
            planner.plan(&members(voters, learners), 1, &settings(), now)
        })
    }

    fn voters<const N: usize>(ids: [u64; N]) -> Option<Change> {
        Some(Change::SetVoters(ids.into()))
    }

    #[test]
    fn the_quorum_grows_from_one_voter_to_three() {
        assert_eq!(plans(&[1, 2], &[1], &[])[0], Some(Change::AddLearner(2, "a:2".to_owned())));
        assert_eq!(plans(&[1, 2], &[1], &[2]), [None, None]);
        assert_eq!(plans(&[1, 2, 3], &[1], &[2, 3])[0], voters([1, 2, 3]));
    }

    #[test]
    fn a_dead_member_is_replaced_or_the_quorum_shrinks() {
        assert_eq!(plans(&[1, 2, 4], &[1, 2, 3], &[4])[0], voters([1, 2, 4]));
        assert_eq!(plans(&[1, 2], &[1, 2, 3], &[]), [None, voters([1])]);
        assert_eq!(plans(&[1], &[1], &[2])[0], Some(Change::RemoveLearner(2)));
    }

    #[test]
    fn a_leaving_leader_stays_until_it_has_a_successor() {
        assert_eq!(plans(&[], &[1], &[]), [None, None]);
        assert_eq!(plans(&[2], &[1], &[2])[0], voters([2]));
    }

    #[test]
    fn silence_counts_sooner_for_a_member_but_not_right_after_a_pause() {
        let (mut planner, start) = (QuorumPlanner::default(), Instant::now());
        let (containers, members) = ([container(2), container(3)], members(&[2], &[]));
        let mut silent_at = |seconds| {
            planner.review(&containers, &members, &settings(), start + Duration::from_secs(seconds))
        };
        assert!([0, 1, 20].into_iter().all(|seconds| silent_at(seconds).is_empty()));
        assert_eq!(silent_at(21), [container(2)]);
        assert_eq!([400, 401].map(silent_at)[1], containers);
    }

    #[test]
    fn member_ids_differ_between_attempts_and_epochs() {
        let ids =
            ["container_1_0001_01_000001", "container_1_0001_02_000001", "container_e01_1_0001_01_000001"];
        assert_eq!(BTreeSet::from(ids.map(|id| member_id(id.parse().unwrap()))).len(), 3);
    }
}
