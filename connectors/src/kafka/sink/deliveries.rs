//! Tracks in-flight records. Acknowledgements are collected as they arrive, which keeps the queue short and
//! reveals failures early.

use std::collections::VecDeque;

use futures::FutureExt as _;
use krafka::producer::{DeliveryHandle, RecordMetadata};

use super::{super::client::failed, committable::Witness};
use crate::error::Result;

/// The pending acknowledgements, in send order.
#[derive(Default)]
pub struct Deliveries {
    in_flight: VecDeque<DeliveryHandle>,
    /// The position of the last acknowledged record.
    pub witness: Option<Witness>,
}

impl Deliveries {
    /// Tracks a record that was passed to the producer.
    pub fn push(&mut self, delivery: DeliveryHandle) {
        self.in_flight.push_back(delivery);
    }

    /// Collects the acknowledgements that have arrived, without waiting.
    pub fn poll_acks(&mut self, topic: &str) -> Result<()> {
        while let Some(delivery) = self.in_flight.front_mut() {
            let Some(outcome) = delivery.now_or_never() else { return Ok(()) };
            self.in_flight.pop_front();
            self.record_witness(outcome.map_err(|error| failed("write to", topic, error))?);
        }
        Ok(())
    }

    /// Waits for all acknowledgements. The client's delivery timeout bounds the wait.
    pub async fn wait_for_acks(&mut self, topic: &str) -> Result<()> {
        while let Some(delivery) = self.in_flight.front_mut() {
            let outcome = delivery.await;
            self.in_flight.pop_front();
            self.record_witness(outcome.map_err(|error| failed("write to", topic, error))?);
        }
        Ok(())
    }

    fn record_witness(&mut self, record: RecordMetadata) {
        if record.is_success() {
            let RecordMetadata { topic, partition, offset, .. } = record;
            self.witness = Some(Witness { topic, partition, offset });
        }
    }
}
