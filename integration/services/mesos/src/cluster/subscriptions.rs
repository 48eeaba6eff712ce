//! Frameworks subscribe, fail over, disconnect and are removed.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::{Cluster, Framework, Subscription};
use crate::{executor::Order, rules, wire::Fields as _};

impl Cluster {
    /// Returns the index of a framework that the master knows and has not removed.
    pub fn find_framework(&self, id: &str) -> Option<usize> {
        self.frameworks.iter().position(|known| known.id() == id && known.is_known && !known.is_removed)
    }

    /// Returns a framework's `FrameworkInfo`, and its stream id if it is subscribed.
    pub fn credentials(&self, framework: usize) -> (&Value, Option<&str>) {
        let Framework { info, subscription, .. } = &self.frameworks[framework];
        (info, subscription.as_ref().filter(|open| !open.is_closed()).map(|open| open.stream_id.as_str()))
    }

    /// Answers on `subscription`: with SUBSCRIBED, or with ERROR and its end.
    pub fn subscribe(&mut self, body: &Value, subscription: Subscription) {
        self.watch_subscriptions();
        let error = |message: String| json!({"type": "ERROR", "error": {"message": message}});
        let index = match self.admit(body) {
            Ok(index) => index,
            Err(refusal) => return subscription.send(&error(format!("{refusal:#}")), self.switches.chunks),
        };
        self.count("SUBSCRIBE");
        self.send(index, &error("Framework failed over".to_owned()));
        // The scheduler that was replaced may be frozen, which is not its successor's fault.
        self.offers.retain(|_, offer| offer.framework != index);
        self.inverse_offers.retain(|_, offer| offer.framework != index);

        let framework = &mut self.frameworks[index];
        framework.subscription = Some(subscription);
        framework.subscriptions += 1;
        (framework.is_known, framework.is_removed, framework.disconnected_at) = (true, false, None);
        framework.filters.clear();
        framework.suppressed = suppressed_roles(body);
        let subscribed = json!({
            "framework_id": framework.info["id"],
            "heartbeat_interval_seconds": self.flags.heartbeat_interval_ms as f64 / 1_000.0,
            "master_info": self.election.master_info(),
        });
        self.send(index, &json!({"type": "SUBSCRIBED", "subscribed": subscribed}));
        self.watch_subscriptions();
        self.resend_updates(|task| task.framework == index);
        self.allocate();
    }

    fn admit(&mut self, body: &Value) -> Result<usize> {
        let mut info = body["framework_info"].clone();
        let earlier = self.frameworks.iter().position(|known| known.id() == info["id"].id());
        let known = earlier.map(|index| &self.frameworks[index]).filter(|earlier| earlier.is_known);
        rules::framework::check(&info, &self.flags.roles, !self.flags.no_root_submissions)?;
        ensure!(known.is_none_or(|known| !known.is_removed), "Framework has been removed");
        rules::framework::check_allocation(body)?;
        known.map_or(Ok(()), |known| rules::framework::check_same_principal(&known.info, &info))?;

        let Some(index) = earlier else {
            let is_namesake = |other: &&Framework| !other.is_removed && other.info["name"] == info["name"];
            if let Some(other) = self.frameworks.iter().find(is_namesake) {
                self.violation(format!("{} took a new id while it still had {}", info["name"], other.id()));
            }
            if info["id"].id().is_empty() {
                info["id"] = json!({"value": self.new_id("")});
            }
            self.frameworks.push(Framework { info, ..Framework::default() });
            return Ok(self.frameworks.len() - 1);
        };
        let old = self.frameworks[index].info.take();
        if let Err(change) = rules::framework::check_same_user_and_checkpoint(&old, &info) {
            self.violation(change.to_string());
            (info["user"], info["checkpoint"]) = (old["user"].clone(), old["checkpoint"].clone());
        }
        self.frameworks[index].info = info;
        Ok(index)
    }

    /// Carries out UPDATE_FRAMEWORK.
    pub fn update_framework(&mut self, index: usize, body: &Value) -> Result<()> {
        let (framework, info) = (&mut self.frameworks[index], &body["framework_info"]);
        rules::framework::check(info, &self.flags.roles, !self.flags.no_root_submissions)
            .context("Supplied FrameworkInfo is not valid")?;
        rules::framework::check_same_principal(&framework.info, info)
            .and_then(|()| rules::framework::check_same_user_and_checkpoint(&framework.info, info))
            .context("FrameworkInfo update is not valid")?;
        rules::framework::check_allocation(body)?;
        (framework.info, framework.suppressed) = (info.clone(), suppressed_roles(body));
        let roles = framework.roles();
        self.count("UPDATE_FRAMEWORK");
        self.rescind(|offer| offer.framework == index && !roles.contains(&offer.role));
        Ok(())
    }

    /// Sends heartbeats, notices closed connections and applies failover timeouts.
    pub(super) fn watch_subscriptions(&mut self) {
        let now = Instant::now();
        for index in 0..self.frameworks.len() {
            match &mut self.frameworks[index].subscription {
                Some(subscription) if subscription.is_closed() => drop(self.disconnect(index)),
                Some(subscription)
                    if subscription.heartbeat_at <= now && !self.switches.has_no_heartbeats =>
                {
                    subscription.heartbeat_at = now + Duration::from_millis(self.flags.heartbeat_interval_ms);
                    self.send(index, &json!({"type": "HEARTBEAT"}));
                }
                _ => {}
            }
            let Framework { info, disconnected_at, .. } = &self.frameworks[index];
            let timeout = info["failover_timeout"].as_f64().unwrap_or_default();
            if disconnected_at.is_some_and(|since| since.elapsed().as_secs_f64() >= timeout) {
                self.remove_framework(index);
            }
        }
    }

    /// Takes back the framework's offers without a word, and starts its failover timeout.
    pub(super) fn disconnect(&mut self, index: usize) -> Option<Subscription> {
        let subscription = self.frameworks[index].subscription.take()?;
        self.frameworks[index].disconnected_at = Some(Instant::now());
        self.take_offers(|_, offer| offer.framework == index);
        self.inverse_offers.retain(|_, offer| offer.framework != index);
        Some(subscription)
    }

    /// Kills the framework's tasks and ends its stream. Its reservations and volumes stay.
    pub fn remove_framework(&mut self, index: usize) {
        self.disconnect(index);
        (self.frameworks[index].is_removed, self.frameworks[index].disconnected_at) = (true, None);
        for task in self.open_tasks(|task| task.framework == index) {
            self.complete(task, "TASK_KILLED");
            self.order(task, Order::Kill(None));
        }
    }
}

fn suppressed_roles(body: &Value) -> std::collections::BTreeSet<String> {
    body["suppressed_roles"].items().iter().map(|role| role.text().to_owned()).collect()
}
