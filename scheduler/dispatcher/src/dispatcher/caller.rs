//! Carries the authenticated caller from a request to the owner of its jobs, and to the audit log.
//!
//! A script's record has the caller among its options, so a new leader knows it too. Jobs get their owner from
//! there and never from the SQL session, which `SET` can change.

use std::{collections::BTreeSet, sync::Arc};

use thalweg_graph::{
    JobGraph, Options, RuntimeMode,
    options::{OWNER, OWNER_NO_USER_CODE, RECOVERY_PATH},
};
use thalweg_scheduler_core::{
    access::{
        CALLER, Identity, Role, Tokens,
        groups::GroupCache,
        permissions::{Denied, Permissions},
        rules::Rules,
    },
    checkpoint_storage::CheckpointStorage,
    planner::Script,
};
use tokio::sync::oneshot;

use super::{DispatcherHandle, Error, ScriptRequest, input::Input, request::Request};

/// What the rights of callers depend on. They are evaluated in the caller's task, which may wait for groups.
pub struct AccessState {
    pub(super) rules: Arc<Rules>,
    pub(super) tokens: Arc<Tokens>,
    pub(super) groups: Arc<GroupCache>,
    pub(super) kerberos_admins: Arc<BTreeSet<String>>,
    pub(super) impersonates: bool,
    /// Has the owners of checkpoints and savepoints.
    pub(super) storage: Arc<dyn CheckpointStorage>,
    /// Set unless this member leads, because it may not have applied the newest rules.
    pub(super) stale: Option<Error>,
}

impl AccessState {
    /// Returns the rights of a displayed identity. Its groups are looked up unless `is_enough` holds without them.
    pub(super) async fn permissions(
        &self,
        caller: &str,
        is_enough: impl FnOnce(&Permissions) -> bool,
    ) -> Result<Permissions, Error> {
        let user = Identity::user_in(caller);
        let mut permissions = Permissions { user: user.map(str::to_owned), ..Permissions::default() };
        if self.is_admin(caller) {
            return Ok(permissions);
        }
        permissions.rules = self.rules.clone();
        permissions.impersonates = self.impersonates;
        let needs_groups = !is_enough(&permissions) && !self.rules.groups().is_empty();
        if let Some(user) = user.filter(|_| needs_groups) {
            let found = self.groups.groups_of(user).await;
            permissions.groups =
                found.map_err(|why| Error::GroupsUnavailable { user: user.to_owned(), why })?;
        }
        Ok(permissions)
    }

    /// Goes by the present role, so the schedules of a revoked token have no more rights than its name.
    fn is_admin(&self, caller: &str) -> bool {
        match Identity::token_in(caller) {
            // Another user's token may have taken the name since.
            Some(name) => self.tokens.get(name).is_some_and(|token| {
                let holder = token.user.as_deref().unwrap_or(name);
                token.role == Role::Admin && Identity::user_in(caller) == Some(holder)
            }),
            None => Identity::user_in(caller).is_some_and(|user| self.kerberos_admins.contains(user)),
        }
    }
}

impl DispatcherHandle {
    /// Returns a handle that has the rights of `caller`, who owns what it creates.
    pub fn on_behalf_of(&self, caller: &Identity) -> Self {
        Self { caller: Some(caller.to_string()), ..self.clone() }
    }

    /// Returns a handle for the caller who has submitted the script with these options.
    pub(super) fn for_script(&self, options: &Options) -> Self {
        Self { caller: options.0.get(CALLER).cloned(), ..self.clone() }
    }

    /// Writes a statement of the caller to the audit log, with its job if that is planned.
    pub fn audit_statement(&self, statement: &str, graph: Option<&JobGraph>) {
        if let Some(audit) = &self.audit {
            audit.note_statement(self.caller.as_deref(), statement, graph);
        }
    }

    pub(super) fn audit_script(&self, script: &dyn Script) {
        for statement in script.statements() {
            self.audit_statement(&statement.text, None);
        }
    }

    /// Returns the options that name the caller as an owner and limit its sessions and jobs.
    pub async fn owner_options(&self) -> Result<Options, Error> {
        Ok(self.submitter().await?.owner_options()?)
    }

    /// Adds the owner to a script's options, and checks the queue and priority that they name.
    pub async fn admit_script(&self, script: &mut ScriptRequest) -> Result<(), Error> {
        let permissions = self.submitter().await?;
        script.configuration.set_owner_from(&permissions.owner_options()?);
        // Each job is placed when it is submitted, by the rules of that time.
        Ok(permissions.place(&mut script.configuration.clone())?)
    }

    /// Names the owner in a stored script's options. The script may be older than impersonation, or from a
    /// release that kept whatever owner the client gave.
    pub async fn readmit_script(&self, options: &mut Options) -> Result<(), Error> {
        if self.caller.is_none() && self.access_state().await?.impersonates {
            let text = "an earlier release accepted this script without recording its user, and \
                        `security.impersonation.enabled` needs one; submit the rest of it again";
            return Err(Denied(text.to_owned()).into());
        }
        let permissions = self.permissions(|_| true).await?;
        options.set_or_remove(OWNER, permissions.user.as_deref());
        if permissions.impersonates {
            options.set_or_remove(OWNER_NO_USER_CODE, Some("true"));
        }
        Ok(())
    }

    /// Gives a job its owner, queue and priority. Workers apply the owner's limits, whoever has planned the graph.
    pub(super) async fn admit_job(&self, graph: &mut JobGraph) -> Result<(), Error> {
        let permissions = self.submitter().await?;
        graph.options.set_or_remove(CALLER, self.restricted_caller());
        graph.options.set_owner_from(&permissions.owner_options()?);
        self.authorize_sinks(graph).await?;
        let restored = graph.options.get(&RECOVERY_PATH)?;
        if graph.mode == RuntimeMode::Streaming && !restored.is_empty() {
            self.authorize_restore(&restored).await?;
        }
        Ok(permissions.place(&mut graph.options)?)
    }

    /// Fails if the options name a queue that does not exist.
    pub async fn check_queue(&self, options: Options) -> Result<(), Error> {
        self.call(|reply| Request::CheckQueue(options, reply)).await
    }

    /// Returns the rules in force.
    pub async fn rules(&self) -> Result<Arc<Rules>, Error> {
        Ok(self.leader_access_state().await?.rules)
    }

    /// Replaces the rules. Of their contents, it checks only that the groups exist.
    pub async fn set_rules(&self, rules: Rules) -> Result<(), Error> {
        let groups = self.leader_access_state().await?.groups;
        for group in rules.groups() {
            if groups.lacks(group).await {
                return Err(Error::InvalidRules(format!(
                    "Hadoop's group mapping has no group `{group}`; in an ACL, the names after a space are groups"
                )));
            }
        }
        groups.clear();
        self.call(|reply| Request::SetRules(Arc::new(rules), reply)).await
    }

    async fn submitter(&self) -> Result<Permissions, Error> {
        let permissions = self.permissions(|it| it.rules.users.is_empty()).await?;
        let has_groups_asked = !permissions.rules.users.is_empty() && !permissions.rules.groups().is_empty();
        // The name of an administrator's token need not be an account, but every account has a group.
        let is_account = self.caller.as_deref().is_some_and(|caller| caller.starts_with("user "));
        if has_groups_asked && is_account && permissions.groups.is_empty() {
            let user = permissions.user.unwrap_or_default();
            let text = format!(
                "Hadoop's group mapping does not know `{user}`; if that account was removed, another user must \
                 save its schedules again"
            );
            return Err(Denied(text).into());
        }
        Ok(permissions)
    }

    /// Returns the caller's rights. Its groups are looked up unless `is_enough` holds without them.
    pub(super) async fn permissions(
        &self,
        is_enough: impl FnOnce(&Permissions) -> bool,
    ) -> Result<Permissions, Error> {
        let Some(caller) = self.restricted_caller() else { return Ok(Permissions::default()) };
        self.leader_access_state().await?.permissions(caller, is_enough).await
    }

    /// Returns the caller, unless it is the JobManager itself or an administrator without a name.
    pub(super) fn restricted_caller(&self) -> Option<&str> {
        let caller = self.caller.as_deref()?;
        (Identity::user_in(caller).is_some() || caller == Identity::Viewer.to_string()).then_some(caller)
    }

    async fn leader_access_state(&self) -> Result<AccessState, Error> {
        let mut state = self.access_state().await?;
        state.stale.take().map_or(Ok(state), Err)
    }

    pub(super) async fn access_state(&self) -> Result<AccessState, Error> {
        let (reply, answer) = oneshot::channel();
        self.inputs.send(Input::AccessState(reply)).await.map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)
    }
}
