//! What each fault does to masters, agents and tasks.

use std::{
    sync::atomic::Ordering,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{Cluster, since_epoch};
use crate::{
    executor::{Order, signal_group},
    fault::Fault,
    report::AgentState,
};

impl Cluster {
    pub fn inject(&mut self, fault: &Fault) -> Result<()> {
        self.watch_subscriptions();
        match *fault {
            Fault::DropStream { mid_record } => self.drop_streams(mid_record),
            Fault::Heartbeats { on } => self.switches.has_no_heartbeats = !on,
            Fault::Chunks { mode } => self.switches.chunks = mode,
            Fault::FailOver { election_ms, recovery_ms, agents_return_ms } => {
                let [election, recovery, away] =
                    [election_ms, recovery_ms, agents_return_ms].map(Duration::from_millis);
                let recovered_at = self.election.repeat(election, recovery);
                self.forget(recovered_at + away);
            }
            Fault::DropAcknowledgements { count } => self.switches.acknowledgements_to_drop = count,
            Fault::DuplicateUpdates { on } => self.switches.duplicates_updates = on,
            Fault::Offers { on } => self.switches.has_no_offers = !on,
            Fault::Rescind => self.rescind(|_| true),
            Fault::RescindOnAccept { count } => self.switches.accepts_to_rescind = count,
            Fault::LoseAgent { agent } => {
                self.pause(self.existing(agent)?, true);
                self.mark_unreachable(agent);
            }
            Fault::PartitionAgent { agent } => self.mark_unreachable(self.existing(agent)?),
            Fault::DisconnectAgent { agent } => self.disconnect_agent(self.existing(agent)?),
            Fault::ReturnAgent { agent } => {
                self.pause(self.existing(agent)?, false);
                self.agents[agent].returns_at = Some(Instant::now());
                self.reregister_agents();
            }
            Fault::RemoveAgent { agent } => self.mark_gone(self.existing(agent)?),
            Fault::DrainAgent { agent } => self.drain(self.existing(agent)?),
            Fault::Maintenance { agent, start_in_ms } => {
                let start = since_epoch() + Duration::from_millis(start_in_ms);
                let unavailability = json!({"start": {"nanoseconds": start.as_nanos() as u64}});
                self.schedule_maintenance(self.existing(agent)?, Some(unavailability));
            }
            Fault::ReactivateAgent { agent } => {
                self.existing(agent)?;
                self.agents[agent].is_draining = false;
                self.schedule_maintenance(agent, None);
            }
            Fault::ExpireFailoverTimeout => {
                for index in 0..self.frameworks.len() {
                    if self.frameworks[index].disconnected_at.is_some() {
                        self.remove_framework(index);
                    }
                }
            }
            Fault::KillTask { ref task, out_of_memory } => {
                let found = self.tasks.iter().find(|found| found.is_live() && found.id() == task);
                found
                    .with_context(|| format!("no task `{task}` is live"))?
                    .order(Order::Crash { out_of_memory });
            }
        }
        Ok(())
    }

    fn existing(&self, agent: usize) -> Result<usize> {
        let exists = self.agents.get(agent).is_some_and(|agent| agent.state != AgentState::Gone);
        ensure!(exists, "there is no agent {agent}");
        Ok(agent)
    }

    fn drop_streams(&mut self, mid_record: bool) {
        let event = json!({"type": "ERROR", "error": {"message": "This record has no end"}});
        for index in 0..self.frameworks.len() {
            if let Some(subscription) = self.disconnect(index) {
                subscription.break_off(mid_record.then_some(&event));
            }
        }
    }

    /// Leaves only the registry: the agents, and which of them are unreachable, gone or draining.
    fn forget(&mut self, agents_return_at: Instant) {
        self.drop_streams(false);
        for framework in &mut self.frameworks {
            (framework.is_known, framework.disconnected_at) = (false, None);
            framework.inverse_filters.clear();
        }
        for agent in self.agents.iter_mut() {
            if agent.is_connected() || agent.returns_at.is_some() {
                agent.returns_at = Some(agents_return_at);
            }
            if agent.is_registered() {
                agent.state = AgentState::Recovered;
            }
        }
    }

    pub(super) fn reregister_agents(&mut self) {
        let (now, mut is_any_back) = (Instant::now(), false);
        for agent in 0..self.agents.len() {
            if self.election.has_recovered()
                && self.agents[agent].returns_at.take_if(|at| *at <= now).is_some()
            {
                self.reregister(agent);
                is_any_back = true;
            }
        }
        if is_any_back {
            self.allocate();
        }
    }

    fn reregister(&mut self, agent: usize) {
        let before = std::mem::replace(&mut self.agents[agent].state, AgentState::Connected);
        self.agents[agent].unreachable_time = Value::Null;
        for task in self.tasks.iter_mut().filter(|task| task.agent == agent) {
            std::mem::take(&mut task.held_orders).into_iter().for_each(|order| task.order(order));
        }
        for index in self.open_tasks(|task| task.agent == agent) {
            let task = &self.tasks[index];
            self.frameworks[task.framework].is_known = true;
            if before == AgentState::Unreachable {
                self.announce(
                    index,
                    &task.state,
                    "REASON_AGENT_REREGISTERED",
                    "Unreachable agent re-reregistered",
                );
            }
        }
        self.resend_updates(|task| task.agent == agent);
    }

    fn pause(&self, agent: usize, is_paused: bool) {
        self.agents[agent].host.is_paused.store(is_paused, Ordering::Relaxed);
        let tasks = self.tasks.iter().filter(|task| task.agent == agent && task.is_live());
        for pid in tasks.filter_map(|task| task.pid) {
            signal_group(pid, if is_paused { libc::SIGSTOP } else { libc::SIGCONT });
        }
    }

    fn disconnect_agent(&mut self, agent: usize) {
        self.agents[agent].returns_at = None;
        if !self.agents[agent].is_connected() {
            return;
        }
        self.agents[agent].state = AgentState::Disconnected;
        self.withdraw(agent);
        let is_lost = |framework: usize| self.frameworks[framework].info["checkpoint"] != true;
        for index in self.open_tasks(|task| task.agent == agent && is_lost(task.framework)) {
            self.announce(index, "TASK_LOST", "REASON_AGENT_DISCONNECTED", "Agent disconnected");
            self.give_up(index);
        }
    }

    fn mark_unreachable(&mut self, agent: usize) {
        self.agents[agent].unreachable_time = json!({"nanoseconds": since_epoch().as_nanos() as u64});
        let message =
            format!("Agent {} is unreachable: health check timed out", self.agents[agent].host.address);
        self.remove_agent(
            agent,
            AgentState::Unreachable,
            "TASK_UNREACHABLE",
            "REASON_AGENT_REMOVED",
            &message,
        );
        let is_lost = |framework: usize| !self.frameworks[framework].is_capable("PARTITION_AWARE");
        for index in self.open_tasks(|task| task.agent == agent && is_lost(task.framework)) {
            self.give_up(index);
        }
    }

    fn mark_gone(&mut self, agent: usize) {
        const STATE: &str = "TASK_GONE_BY_OPERATOR";
        self.agents[agent].unreachable_time = Value::Null;
        let message = "Agent has been marked gone";
        self.remove_agent(agent, AgentState::Gone, STATE, "REASON_AGENT_REMOVED_BY_OPERATOR", message);
        for index in self.open_tasks(|task| task.agent == agent) {
            self.complete(index, STATE);
        }
        for task in self.tasks.iter().filter(|task| task.agent == agent) {
            task.order(Order::Crash { out_of_memory: false });
        }
    }

    fn remove_agent(&mut self, agent: usize, next: AgentState, state: &str, reason: &str, message: &str) {
        // A master that has never heard from the agent does not know its tasks.
        let knows_tasks = self.agents[agent].state != AgentState::Recovered;
        (self.agents[agent].state, self.agents[agent].returns_at) = (next, None);
        for index in self.open_tasks(|task| knows_tasks && task.agent == agent) {
            self.announce(index, state, reason, message);
        }
        self.withdraw(agent);
        let failure = json!({"type": "FAILURE", "failure": {"agent_id": {"value": self.agents[agent].id}}});
        (0..self.frameworks.len()).for_each(|framework| self.send(framework, &failure));
    }

    /// The master forgets a task that it has called lost, and the agent kills it when it is back.
    fn give_up(&mut self, task: usize) {
        self.complete(task, "TASK_LOST");
        self.order(task, Order::Kill(None));
    }

    fn drain(&mut self, agent: usize) {
        self.agents[agent].is_draining = true;
        self.rescind(|offer| offer.agent == agent);
        for index in self.open_tasks(|task| task.agent == agent) {
            self.order(index, Order::Kill(None));
        }
    }
}
