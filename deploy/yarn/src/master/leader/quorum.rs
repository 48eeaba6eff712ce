//! Makes the membership changes that the `QuorumPlanner` chooses, and unregisters the addresses of former
//! members.

use std::future;

use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use super::{Forever, Leader};
use crate::{
    master::{
        error::chain,
        quorum_planner::{Change, member_id},
    },
    staging::Directory,
};

impl Leader {
    /// The members of a standing quorum are its operator's business.
    pub(super) async fn keep_quorum(&self) -> Forever {
        let Some(managed) = self.process.managed() else { return future::pending().await };
        let changed = Notify::new();
        let tidying = async {
            loop {
                changed.notified().await;
                if let Err(error) = self.unregister_former_members(&managed.directory).await {
                    tracing::warn!(error = chain(&error), "cannot withdraw the address of a former member");
                }
            }
        };
        tokio::select! {
            leadership_lost = self.change_members(member_id(managed.join.container), &changed) => leadership_lost,
            never = tidying => never,
        }
    }

    async fn change_members(&self, own_id: u64, changed: &Notify) -> Forever {
        let interval = self.process.settings.join_interval;
        loop {
            _ = timeout(interval, self.review_due.notified()).await;
            let Some(membership) = self.process.membership.get() else { continue };
            let change =
                self.negotiation.lock().review_members(&membership.members(), own_id, Instant::now());
            self.commit().await?;
            let Some(change) = change else { continue };
            tracing::info!(?change, "changing the quorum");
            let result = match change {
                Change::AddLearner(id, address) => membership.add_learner(id, address).await,
                Change::RemoveLearner(id) => membership.remove(id).await,
                Change::SetVoters(voters) => membership.set_voters(voters).await,
            };
            match result {
                Ok(()) => {
                    [changed, &self.review_due, &self.heartbeat_due].into_iter().for_each(Notify::notify_one)
                }
                Err(error) => {
                    tracing::warn!(error, "cannot change the quorum; retrying");
                    sleep(interval).await;
                }
            }
        }
    }

    async fn unregister_former_members(&self, directory: &Directory) -> Result<(), crate::Error> {
        for announced in directory.members().await? {
            let is_member = self.process.members().iter().any(|one| one.id == member_id(announced.container));
            if !is_member && self.negotiation.lock().has_left(announced.container) {
                directory.unregister(&announced).await?;
            }
        }
        Ok(())
    }
}
