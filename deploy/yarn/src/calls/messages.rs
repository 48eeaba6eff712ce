//! The calls that a JobManager on YARN answers.

use bytes::Bytes;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thalweg_deploy::application::Outcome;
use thalweg_hadoop::token::Token;

use super::seal::token_bytes;
use crate::id::ContainerId;

/// The purpose for which replies are sealed. A request is sealed for its call's name.
pub(crate) const REPLY: &str = "reply";

pub(crate) trait Call: Serialize + DeserializeOwned {
    const NAME: &'static str;
    type Answer: Serialize + DeserializeOwned;
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Reply<T> {
    pub answer: Result<T, NotLeader>,
    /// The members of the quorum, so that callers can follow it as it moves.
    pub job_managers: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NotLeader;

/// Asks for membership in the quorum. Every JobManager repeats it as its sign of life.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Join {
    pub container: ContainerId,
    pub address: String,
    /// Only the anchor has one.
    #[serde(rename = "mandate")]
    pub attempt_credentials: Option<AttemptCredentials>,
}

/// The right to speak to the ResourceManager for one application attempt.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct AttemptCredentials {
    /// The NodeManager of the attempt's anchor, as `host:port`.
    pub node: String,
    #[serde(with = "token_bytes")]
    pub token: Token,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Admission {
    Admitted,
    /// Admitted, and the anchor's token has rolled over to this one.
    Renewed(#[serde(with = "token_bytes")] Token),
    /// The caller's container no longer belongs to the application.
    Dismissed,
}

impl Call for Join {
    const NAME: &'static str = "join";
    type Answer = Admission;
}

/// Ends the application. It is answered once an outcome is committed.
#[derive(Serialize, Deserialize)]
pub(crate) struct Finish(pub Outcome);

impl Call for Finish {
    const NAME: &'static str = "finish";
    type Answer = ();
}

/// Tells the anchor that the application is unregistered. YARN stops the other containers when it exits.
#[derive(Serialize, Deserialize)]
pub(crate) struct Exit;

impl Call for Exit {
    const NAME: &'static str = "exit";
    type Answer = ();
}

/// Asks for the current HDFS tokens, in the form of a token file.
#[derive(Serialize, Deserialize)]
pub(crate) struct FetchTokens;

impl Call for FetchTokens {
    const NAME: &'static str = "tokens";
    type Answer = Bytes;
}
