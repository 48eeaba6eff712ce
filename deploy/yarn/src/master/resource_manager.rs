//! The ApplicationMaster's calls to the ResourceManager, under the token of one attempt.

use std::time::Duration;

use thalweg_hadoop::{
    rpc::{self, Auth, Client, Exception},
    token::Token,
};
use tokio::time::sleep;

use super::topology::host_of;
use crate::{
    calls::{FinalStatus, Outcome},
    proto::{
        AllocateRequestProto, AllocateResponseProto, FinalApplicationStatusProto,
        FinishApplicationMasterRequestProto, FinishApplicationMasterResponseProto,
        RegisterApplicationMasterRequestProto, RegisterApplicationMasterResponseProto,
    },
    site::Site,
};

const PROTOCOL: &str = "org.apache.hadoop.yarn.api.ApplicationMasterProtocolPB";
/// The range of delays between asking whether the final status is stored. Users wait for this.
const FINISH_DELAY_MIN: Duration = Duration::from_millis(5);
const FINISH_DELAY_MAX: Duration = Duration::from_millis(100);
/// Neither a response id nor the one before a response id, which would cause a replay.
const INVALID_RESPONSE_ID: i32 = -2;

pub(super) struct ResourceManager {
    pub token: Token,
    client: Client,
}

impl ResourceManager {
    /// Each call tries every ResourceManager once. The caller retries, perhaps with another token.
    pub fn new(site: &Site, settings: &rpc::Settings, token: Token) -> Self {
        let settings = rpc::Settings { retry_for: Duration::ZERO, ..settings.clone() };
        let client = Client::new(PROTOCOL, site.scheduler_addresses(), Auth::Token(token.clone()), settings);
        Self { token, client }
    }

    /// Returns `None` if the attempt was registered before.
    pub async fn register(
        &self,
        address: &str,
        tracking_url: &str,
    ) -> Result<Option<RegisterApplicationMasterResponseProto>, rpc::Error> {
        let request = RegisterApplicationMasterRequestProto {
            host: Some(host_of(address).to_owned()),
            rpc_port: address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()),
            tracking_url: Some(tracking_url.to_owned()),
        };
        match self.client.call("registerApplicationMaster", &request).await {
            Err(error) if complaint(&error).is_some_and(|text| text.contains("already registered")) => {
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    pub async fn allocate(
        &self,
        request: &AllocateRequestProto,
    ) -> Result<AllocateResponseProto, rpc::Error> {
        self.client.call("allocate", request).await
    }

    /// Returns the attempt's current response id without advancing it, or `None` if it has none.
    pub async fn peek_response_id(&self) -> Option<i32> {
        let request = AllocateRequestProto { response_id: Some(INVALID_RESPONSE_ID), ..Default::default() };
        expected_response_id(&self.allocate(&request).await.err()?)
    }

    /// Returns once the ResourceManager has stored the outcome, so that it starts no further attempt.
    pub async fn unregister(&self, outcome: &Outcome) -> Result<(), rpc::Error> {
        let status = match outcome.status {
            FinalStatus::Succeeded => FinalApplicationStatusProto::AppSucceeded,
            FinalStatus::Failed => FinalApplicationStatusProto::AppFailed,
            FinalStatus::Killed => FinalApplicationStatusProto::AppKilled,
        };
        let request = FinishApplicationMasterRequestProto {
            diagnostics: Some(outcome.diagnostics.clone()),
            tracking_url: None,
            final_application_status: Some(status.into()),
        };
        let mut delay = FINISH_DELAY_MIN;
        loop {
            let response: FinishApplicationMasterResponseProto =
                self.client.call("finishApplicationMaster", &request).await?;
            if response.is_unregistered() {
                return Ok(());
            }
            sleep(delay).await;
            delay = FINISH_DELAY_MAX.min(delay * 3 / 2);
        }
    }
}

/// Returns the id that the ResourceManager names when it refuses a heartbeat's response id.
pub(super) fn expected_response_id(error: &rpc::Error) -> Option<i32> {
    let (_, rest) = complaint(error)?.split_once("expect responseId to be ")?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Returns whether the ResourceManager does not know the attempt, which usually means that it has ended.
pub(super) fn is_attempt_unknown(error: &rpc::Error) -> bool {
    error.is(Exception::InvalidToken)
        || error.is(Exception::ApplicationAttemptNotFound)
        || complaint(error).is_some_and(|text| text.contains("exist in cache"))
}

/// One exception class covers several cases, which only its text tells apart.
fn complaint(error: &rpc::Error) -> Option<&str> {
    let remote = error.remote().filter(|remote| remote.kind() == Exception::InvalidApplicationMasterRequest);
    Some(&remote?.message)
}
