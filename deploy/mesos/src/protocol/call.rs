//! What a framework sends to the scheduler API.

use std::time::Duration;

use super::{
    basics::{AgentId, FrameworkId, OfferId, TaskId},
    encoding::Encoding,
    field::Blob,
    framework::FrameworkInfo,
    offer::Operation,
    schema::{enums, messages},
    status::TaskStatus,
    task::KillPolicy,
};

/// A call of a subscribed framework. The master only queues it, and its effects come as events.
///
/// `refuse` says how long the master shall not offer again what is left.
#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// The offers must be of one agent and one role.
    Accept {
        offer_ids: Vec<OfferId>,
        operations: Vec<Operation>,
        refuse: Duration,
    },
    Decline {
        offer_ids: Vec<OfferId>,
        refuse: Duration,
    },
    AcceptInverseOffers {
        offer_ids: Vec<OfferId>,
        refuse: Duration,
    },
    DeclineInverseOffers {
        offer_ids: Vec<OfferId>,
        refuse: Duration,
    },
    /// Asks for offers again for all roles, and clears every `refuse`.
    Revive,
    /// Stops offers for all roles.
    Suppress,
    /// `grace_period` replaces that of the task's kill policy.
    Kill {
        task_id: TaskId,
        agent_id: Option<AgentId>,
        grace_period: Option<Duration>,
    },
    Acknowledge {
        agent_id: AgentId,
        task_id: TaskId,
        uuid: Blob,
    },
    /// Asks for the state of these tasks. An empty list asks for all that the master knows.
    Reconcile(Vec<(TaskId, Option<AgentId>)>),
    /// Kills all tasks, and retires the framework's id for good. Reservations stay.
    Teardown,
}

impl Call {
    /// Returns the acknowledgement of an update, or `None` if it must not be acknowledged.
    pub fn acknowledge(status: &TaskStatus) -> Option<Self> {
        let uuid = status.uuid.clone().filter(|uuid| !uuid.0.is_empty())?;
        Some(Self::Acknowledge { agent_id: status.agent_id.clone()?, task_id: status.task_id.clone(), uuid })
    }

    /// Returns the body of the request.
    pub fn encode(&self, framework_id: &FrameworkId, encoding: Encoding) -> Vec<u8> {
        let mut body = Envelope { framework_id: Some(framework_id.clone()), ..Envelope::default() };
        let filters = |refuse: Duration| Filters { refuse_seconds: refuse.as_secs_f64() };
        let inverse =
            |inverse_offer_ids, refuse| InverseAnswer { inverse_offer_ids, filters: filters(refuse) };
        body.kind = match self.clone() {
            Self::Accept { offer_ids, operations, refuse } => {
                body.accept = Some(Accept { offer_ids, operations, filters: filters(refuse) });
                CallType::Accept
            }
            Self::Decline { offer_ids, refuse } => {
                body.decline = Some(Decline { offer_ids, filters: filters(refuse) });
                CallType::Decline
            }
            Self::AcceptInverseOffers { offer_ids, refuse } => {
                body.accept_inverse_offers = Some(inverse(offer_ids, refuse));
                CallType::AcceptInverseOffers
            }
            Self::DeclineInverseOffers { offer_ids, refuse } => {
                body.decline_inverse_offers = Some(inverse(offer_ids, refuse));
                CallType::DeclineInverseOffers
            }
            Self::Revive => CallType::Revive,
            Self::Suppress => CallType::Suppress,
            Self::Kill { task_id, agent_id, grace_period } => {
                let kill_policy = grace_period.map(|period| KillPolicy { grace_period: Some(period.into()) });
                body.kill = Some(Kill { task_id, agent_id, kill_policy });
                CallType::Kill
            }
            Self::Acknowledge { agent_id, task_id, uuid } => {
                body.acknowledge = Some(Acknowledge { agent_id, task_id, uuid });
                CallType::Acknowledge
            }
            Self::Reconcile(tasks) => {
                let tasks = tasks.into_iter().map(|(task_id, agent_id)| ReconcileTask { task_id, agent_id });
                body.reconcile = Some(Reconcile { tasks: tasks.collect() });
                CallType::Reconcile
            }
            Self::Teardown => CallType::Teardown,
        };
        encoding.encode(&body)
    }
}

/// Returns the body of a `SUBSCRIBE`. The master wants the id twice, or not at all.
pub fn subscribe(framework: &FrameworkInfo, suppressed: bool, encoding: Encoding) -> Vec<u8> {
    let suppressed_roles = if suppressed { framework.roles.clone() } else { Vec::new() };
    encoding.encode(&Envelope {
        framework_id: framework.id.clone(),
        kind: CallType::Subscribe,
        subscribe: Some(Subscribe { framework_info: framework.clone(), suppressed_roles }),
        ..Envelope::default()
    })
}

enums! {
    enum CallType {
        1 Subscribe = "SUBSCRIBE",
        2 Teardown = "TEARDOWN",
        3 Accept = "ACCEPT",
        4 Decline = "DECLINE",
        5 Revive = "REVIVE",
        6 Kill = "KILL",
        8 Acknowledge = "ACKNOWLEDGE",
        9 Reconcile = "RECONCILE",
        12 Suppress = "SUPPRESS",
        13 AcceptInverseOffers = "ACCEPT_INVERSE_OFFERS",
        14 DeclineInverseOffers = "DECLINE_INVERSE_OFFERS",
    }
}

messages! {
    struct Envelope {
        1 framework_id: Option<FrameworkId>,
        2 kind: CallType,
        3 subscribe: Option<Subscribe>,
        4 accept: Option<Accept>,
        5 decline: Option<Decline>,
        6 kill: Option<Kill>,
        8 acknowledge: Option<Acknowledge>,
        9 reconcile: Option<Reconcile>,
        13 accept_inverse_offers: Option<InverseAnswer>,
        14 decline_inverse_offers: Option<InverseAnswer>,
    }

    struct Subscribe {
        1 framework_info: FrameworkInfo,
        2 suppressed_roles: Vec<String>,
    }

    struct Accept {
        1 offer_ids: Vec<OfferId>,
        2 operations: Vec<Operation>,
        3 filters: Filters,
    }

    struct Decline {
        1 offer_ids: Vec<OfferId>,
        2 filters: Filters,
    }

    struct InverseAnswer {
        1 inverse_offer_ids: Vec<OfferId>,
        2 filters: Filters,
    }

    struct Filters {
        1 refuse_seconds: f64,
    }

    struct Kill {
        1 task_id: TaskId,
        2 agent_id: Option<AgentId>,
        3 kill_policy: Option<KillPolicy>,
    }

    struct Acknowledge {
        1 agent_id: AgentId,
        2 task_id: TaskId,
        3 uuid: Blob,
    }

    struct Reconcile {
        1 tasks: Vec<ReconcileTask>,
    }

    struct ReconcileTask {
        1 task_id: TaskId,
        2 agent_id: Option<AgentId>,
    }
}

#[cfg(test)]
#[test]
fn calls_have_mesos_numbers() {
    super::tests::assert_matches_mesos::<Envelope>("scheduler.Call");
}
