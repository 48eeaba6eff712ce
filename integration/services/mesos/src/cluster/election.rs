//! Which master leads.

use std::{
    net::SocketAddrV4,
    time::{Duration, Instant},
};

use serde_json::{Value, json};

pub struct Election {
    pub masters: Vec<SocketAddrV4>,
    /// The master that leads, or will.
    pub winner: usize,
    pub master_id: String,
    elected_at: Instant,
    recovered_at: Instant,
}

impl Election {
    pub fn new(masters: Vec<SocketAddrV4>) -> Self {
        let (master_id, now) = (uuid::Uuid::new_v4().to_string(), Instant::now());
        Self { masters, winner: 0, master_id, elected_at: now, recovered_at: now }
    }

    /// Lets the next master win, and returns when it will have recovered.
    pub fn repeat(&mut self, election: Duration, recovery: Duration) -> Instant {
        self.winner = (self.winner + 1) % self.masters.len();
        self.master_id = uuid::Uuid::new_v4().to_string();
        self.elected_at = Instant::now() + election;
        self.recovered_at = self.elected_at + recovery;
        self.recovered_at
    }

    pub fn leader(&self) -> Option<usize> {
        (self.elected_at <= Instant::now()).then_some(self.winner)
    }

    pub fn has_recovered(&self) -> bool {
        self.recovered_at <= Instant::now()
    }

    pub fn master_info(&self) -> Value {
        let address = self.masters[self.winner];
        let (ip, port) = (address.ip().to_string(), address.port());
        json!({
            "id": self.master_id, "ip": u32::from_le_bytes(address.ip().octets()), "port": port,
            "hostname": ip, "pid": format!("master@{address}"), "version": "1.11.0",
            "address": {"hostname": ip, "ip": ip, "port": port},
        })
    }
}
