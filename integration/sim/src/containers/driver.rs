//! The driver that the leading JobManager runs against the pool. Partitions do not cut it off, so a former
//! leader can still act on the system beside its successor.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use async_trait::async_trait;
use rand::RngExt as _;
use thalweg_deploy::system::{ContainerSystem, LeadershipLost, Link, Order, Report};

use super::pool::Pool;

/// The delay of a heartbeat, and of its response. A leader may die during either.
const LATENCY_MS: Range<u64> = 5..60;

#[async_trait]
impl ContainerSystem for Pool {
    fn name(&self) -> &'static str {
        "simulated"
    }

    async fn lead(&self, mut link: Link) -> LeadershipLost {
        let driver = self.lock().next_id();
        let latency = || Duration::from_millis(self.lock().random.random_range(LATENCY_MS));
        let (mut wanted, mut excluded) = (Vec::new(), BTreeSet::new());
        loop {
            tokio::time::sleep(latency()).await;
            let mut events = self.lock().register(driver);
            while let Ok(order) = link.orders.try_recv() {
                match order {
                    Order::Ask { asks, excluded_hosts } => (wanted, excluded) = (asks, excluded_hosts),
                    order => self.lock().carry_out(order),
                }
            }
            events.extend(self.lock().heartbeat(wanted.first(), |host| excluded.contains(host)));
            tokio::time::sleep(latency()).await;
            if !events.is_empty()
                && link.journal.commit(Report { events, ..Report::default() }).await.is_err()
            {
                return LeadershipLost;
            }
        }
    }
}
