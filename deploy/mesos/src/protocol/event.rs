//! What the master sends on a subscription.

use super::{
    basics::{AgentId, ExecutorId, FrameworkId, OfferId},
    encoding::{Encoding, Malformed},
    framework::MasterInfo,
    offer::{InverseOffer, Offer},
    schema::{enums, messages},
    status::TaskStatus,
};

/// Something that a framework must act on.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    Offers(Vec<Offer>),
    Rescind(OfferId),
    InverseOffers(Vec<InverseOffer>),
    RescindInverseOffer(OfferId),
    Update(TaskStatus),
    /// The master has lost or removed an agent. It may never say so.
    AgentLost(AgentId),
}

/// One record of a subscription: an event, or news about the subscription itself.
#[derive(Debug, Clone, PartialEq)]
pub enum Record {
    Subscribed(Subscribed),
    Event(Event),
    Heartbeat,
    /// The master ends the subscription, for this reason.
    Error(String),
    /// A type that is unknown, or of no use to Thalweg.
    Ignored,
}

impl Record {
    /// Decodes one record of the event stream.
    pub fn decode(bytes: &[u8], encoding: Encoding) -> Result<Self, Malformed> {
        let body: Envelope = encoding.decode(bytes)?;
        let kind = body.kind;
        let record = match kind {
            EventType::Subscribed => body.subscribed.map(Self::Subscribed),
            EventType::Offers => body.offers.map(|it| Self::Event(Event::Offers(it.offers))),
            EventType::Rescind => body.rescind.map(|it| Self::Event(Event::Rescind(it.offer_id))),
            EventType::InverseOffers => {
                body.inverse_offers.map(|it| Self::Event(Event::InverseOffers(it.inverse_offers)))
            }
            EventType::RescindInverseOffer => body
                .rescind_inverse_offer
                .map(|it| Self::Event(Event::RescindInverseOffer(it.inverse_offer_id))),
            EventType::Update => body.update.map(|it| Self::Event(Event::Update(it.status))),
            EventType::Failure => body.failure.map(|failure| match failure {
                Failure { agent_id: Some(agent), executor_id: None } => Self::Event(Event::AgentLost(agent)),
                // The end of an executor also comes as an update of its task.
                _ => Self::Ignored,
            }),
            EventType::Error => body.error.map(|it| Self::Error(it.message)),
            EventType::Heartbeat => Some(Self::Heartbeat),
            EventType::Unrecognized => Some(Self::Ignored),
        };
        record.filter(Self::has_ids).ok_or_else(|| Malformed(format!("an event {kind} is incomplete")))
    }

    /// An absent id reads as an empty one, which must not be stored or sent back.
    fn has_ids(&self) -> bool {
        match self {
            Self::Subscribed(subscribed) => !subscribed.framework_id.value.is_empty(),
            Self::Event(Event::Offers(offers)) => {
                offers.iter().all(|offer| !offer.id.value.is_empty() && !offer.agent_id.value.is_empty())
            }
            Self::Event(Event::InverseOffers(offers)) => offers.iter().all(|it| !it.id.value.is_empty()),
            Self::Event(Event::Update(status)) => !status.task_id.value.is_empty(),
            _ => true,
        }
    }
}

enums! {
    enum EventType {
        1 Subscribed = "SUBSCRIBED",
        2 Offers = "OFFERS",
        3 Rescind = "RESCIND",
        4 Update = "UPDATE",
        6 Failure = "FAILURE",
        7 Error = "ERROR",
        8 Heartbeat = "HEARTBEAT",
        9 InverseOffers = "INVERSE_OFFERS",
        10 RescindInverseOffer = "RESCIND_INVERSE_OFFER",
    }
}

messages! {
    /// The first record of a subscription that the master accepts.
    pub struct Subscribed {
        1 framework_id: FrameworkId,
        2 heartbeat_interval_seconds: Option<f64>,
        3 master_info: Option<MasterInfo>,
    }

    struct Envelope {
        1 kind: EventType,
        2 subscribed: Option<Subscribed>,
        3 offers: Option<Offers>,
        4 rescind: Option<Rescind>,
        5 update: Option<Update>,
        7 failure: Option<Failure>,
        8 error: Option<Error>,
        9 inverse_offers: Option<InverseOffers>,
        10 rescind_inverse_offer: Option<RescindInverseOffer>,
    }

    struct Offers {
        1 offers: Vec<Offer>,
    }

    struct Rescind {
        1 offer_id: OfferId,
    }

    struct InverseOffers {
        1 inverse_offers: Vec<InverseOffer>,
    }

    struct RescindInverseOffer {
        1 inverse_offer_id: OfferId,
    }

    struct Update {
        1 status: TaskStatus,
    }

    struct Failure {
        1 agent_id: Option<AgentId>,
        2 executor_id: Option<ExecutorId>,
    }

    struct Error {
        1 message: String,
    }
}

#[cfg(test)]
#[test]
fn events_have_mesos_numbers() {
    super::tests::assert_matches_mesos::<Envelope>("scheduler.Event");
}
