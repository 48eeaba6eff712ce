//! Asks the leading JobManager for the delegation tokens of impersonated users, over the worker's session.

use std::{io, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use thalweg_graph::FailureKind;
use thalweg_hadoop::{
    impersonation::{TokenRequest, TokenSource},
    rpc::sasl::Fault,
    token::Token,
};
use thalweg_rpc::{ToLeader, ToWorker, cipher::Cipher};
use tokio::time::timeout;

use crate::leader::Leader;

/// Outlasts a leader change, and the leader's own retries.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(120);

/// A worker's source of tokens. It keeps none, because only the leader knows whether one is still valid.
#[derive(Debug)]
pub struct LeaderTokens {
    leader: Arc<Leader>,
    cipher: Option<Cipher>,
}

impl LeaderTokens {
    pub fn new(leader: Arc<Leader>, cipher: Option<Cipher>) -> Self {
        Self { leader, cipher }
    }
}

impl TokenSource for LeaderTokens {
    fn token<'a>(&'a self, request: TokenRequest<'a>) -> BoxFuture<'a, Result<Token, Fault>> {
        Box::pin(async move {
            let asking = self.leader.ask(|id| ToLeader::RequestToken {
                request: id,
                user: request.user.to_owned(),
                kind: request.kind.to_owned(),
                service: request.service.to_owned(),
            });
            let Ok(ToWorker::Token { sealed, .. }) = timeout(ANSWER_TIMEOUT, asking).await else {
                let message = "the JobManager has sent no delegation token".to_owned();
                return Err(Fault::Io(io::ErrorKind::TimedOut, message));
            };
            let sealed = sealed.map_err(|failure| match failure.kind {
                FailureKind::Unreachable => Fault::Io(io::ErrorKind::Other, failure.message),
                _ => Fault::Authentication(failure.message),
            })?;
            let text = self.cipher.as_ref().and_then(|cipher| cipher.open::<String>(request.user, &sealed));
            let token = text.and_then(|text| Token::from_url_string(&text).ok());
            token.ok_or_else(|| {
                Fault::Authentication("cannot decrypt the token; check the cluster secret".to_owned())
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use thalweg_rpc::secret::ClusterSecret;
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test]
    async fn a_request_outlasts_a_leader_change_and_accepts_only_its_users_token() {
        let cipher = Cipher::new(&ClusterSecret::new("0123456789abcdef").unwrap());
        let token = Token { password: b"password".to_vec(), ..Token::default() };
        for (sealed_for, expected) in [("alice", Some(&token)), ("bob", None)] {
            let leader = Arc::new(Leader::default());
            let tokens = LeaderTokens::new(Arc::clone(&leader), Some(cipher.clone()));
            let mut asking = tokens.token(TokenRequest { user: "alice", kind: "kind", service: "service" });
            assert!(futures::poll!(&mut asking).is_pending());

            let (session, mut sent) = mpsc::channel(1);
            leader.connect(session);
            assert!(futures::poll!(&mut asking).is_pending());
            let Ok(ToLeader::RequestToken { request, .. }) = sent.try_recv() else { panic!("no request") };
            let sealed = Ok(cipher.close(sealed_for, &token.to_url_string()));
            leader.answered(request, ToWorker::Token { request, sealed });
            assert_eq!(asking.await.ok().as_ref(), expected);
        }
    }
}
