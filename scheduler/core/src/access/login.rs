//! Authenticates REST requests: maps the credentials of a request to a caller and a role.

use std::{fmt, future::pending, net::IpAddr, sync::Arc, time::Duration};

use tokio::{sync::watch, time::timeout};

use super::{Role, TokenDigest, Tokens};
use crate::clock::Timestamp;

/// Selects which callers must authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Login {
    /// No caller: anyone who reaches the port is an administrator.
    Nobody,
    /// All callers except those with a loopback address.
    #[default]
    Others,
    /// All callers, including local ones.
    Everybody,
}

/// The login policy and the current tokens, against which requests are authenticated.
#[derive(Debug, Clone)]
pub struct Access {
    pub login: Login,
    /// The current tokens, updated whenever the replicated state changes.
    pub tokens: watch::Receiver<Arc<Tokens>>,
    pub revoked_tokens: Option<super::revoked_tokens::RevokedTokenStore>,
}

/// An authenticated caller and its role.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    pub who: Identity,
    pub role: Role,
}

/// The identity of a caller, as shown in the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Identity {
    /// The holder of the token with this name.
    Token(String),
    /// A user who has logged in by Kerberos, or with one of their own tokens. The name has no spaces.
    User { name: String, token: Option<String> },
    /// A caller that has proved it knows the cluster secret.
    Cluster,
    /// A local caller without a token, accepted under [`Login::Others`].
    Loopback,
    /// A caller without a token, accepted under [`Login::Nobody`].
    Anybody,
    /// A caller of a port that serves only the read-only web page.
    Viewer,
}

impl Identity {
    /// Returns the user's name in a displayed identity, the form in which schedules and scripts store it.
    pub fn user_in(displayed: &str) -> Option<&str> {
        displayed.strip_prefix("token ").or_else(|| displayed.strip_prefix("user ")?.split(' ').next())
    }

    /// Returns the token's name in a displayed identity.
    pub fn token_in(displayed: &str) -> Option<&str> {
        displayed.strip_prefix("token ").or_else(|| Some(displayed.split_once(" with token ")?.1))
    }

    /// Returns the name under which the caller owns jobs and appears in rules.
    pub fn user(&self) -> Option<&str> {
        match self {
            Identity::Token(name) | Identity::User { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Returns the name of the token that the caller has sent.
    pub fn token(&self) -> Option<&str> {
        match self {
            Identity::Token(token) | Identity::User { token: Some(token), .. } => Some(token),
            _ => None,
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Identity::Token(name) => write!(f, "token {name}"),
            Identity::User { name, token: None } => write!(f, "user {name}"),
            Identity::User { name, token: Some(token) } => write!(f, "user {name} with token {token}"),
            Identity::Cluster => f.write_str("cluster secret"),
            Identity::Loopback => f.write_str("loopback"),
            Identity::Anybody => f.write_str("anybody"),
            Identity::Viewer => f.write_str("viewer"),
        }
    }
}

/// The parts of a request that authentication looks at.
#[derive(Debug, Clone, Copy)]
pub struct Credentials<'a> {
    pub address: IpAddr,
    /// Whether the connection has passed the handshake that proves the cluster secret.
    pub of_cluster: bool,
    /// The value of the `Authorization` header.
    pub authorization: Option<&'a [u8]>,
    /// The value of the `Origin` header, in which a browser names the site that makes the request.
    pub origin: Option<&'a [u8]>,
    /// The token in the web page's cookie, if the request is the page's own.
    pub cookie: Option<&'a str>,
}

/// The reason why authentication failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    #[error("a token is needed here: send `Authorization: Bearer <token>`; `thalweg token create` makes one")]
    NoToken,
    /// The `Authorization` header is not of the form `Bearer <token>`.
    #[error("the `Authorization` header is malformed: expected `Bearer <token>`")]
    OtherScheme,
    #[error("the token is not known, or was revoked")]
    UnknownToken,
    #[error("the token has expired")]
    ExpiredToken,
    /// A cross-site request from a browser that is on this host or has a Kerberos ticket.
    #[error("a cross-site request needs a token")]
    OtherSite,
    /// Stands in for [`Refused::NoToken`] where login by Kerberos is on.
    #[error(
        "a Kerberos ticket or a token is needed here: run `kinit` and use SPNEGO, as `curl --negotiate -u :` \
         does, or send `Authorization: Bearer <token>`"
    )]
    NoTicket,
    #[error("{0}")]
    InvalidTicket(String),
    #[error("the Kerberos ticket has expired; run `kinit` again")]
    ExpiredTicket,
    #[error(
        "`hadoop.security.auth_to_local` makes no valid user name of `{}`; ask the administrator for a rule",
        .0.escape_debug()
    )]
    UnknownPrincipal(String),
}

impl Refused {
    /// Returns the stable `code` of the REST error response.
    pub fn code(&self) -> &'static str {
        match self {
            Refused::NoToken | Refused::NoTicket => "no-token",
            Refused::OtherScheme => "other-scheme",
            Refused::UnknownToken => "unknown-token",
            Refused::ExpiredToken => "expired-token",
            Refused::OtherSite => "other-site",
            Refused::InvalidTicket(_) => "invalid-ticket",
            Refused::ExpiredTicket => "expired-ticket",
            Refused::UnknownPrincipal(_) => "unknown-principal",
        }
    }
}

impl Access {
    /// Authenticates a request. A token that is sent must be valid even if the caller needs none. That does
    /// not hold for a cookie, which a browser keeps sending and may have from another cluster on this host.
    pub fn identify(&self, call: Credentials<'_>, now: Timestamp) -> Result<Caller, Refused> {
        let admin = |who| Ok(Caller { who, role: Role::Admin });
        if call.of_cluster {
            return admin(Identity::Cluster);
        }
        if let Some(authorization) = call.authorization {
            return self.bearer(authorization, now);
        }
        let is_local = call.address.to_canonical().is_loopback();
        let without_token = match self.login {
            Login::Nobody => admin(Identity::Anybody),
            Login::Others if is_local && call.origin.is_some_and(|origin| !is_loopback_origin(origin)) => {
                Err(Refused::OtherSite)
            }
            Login::Others if is_local => admin(Identity::Loopback),
            Login::Others | Login::Everybody => Err(Refused::NoToken),
        };
        match call.cookie {
            Some(token) => self.holder(token, now).or_else(|refused| without_token.map_err(|_| refused)),
            None => without_token,
        }
    }

    /// Resolves when the caller's present token is revoked or expires, and never for a caller without a token.
    pub fn withdrawn(&self, who: &Identity) -> impl Future<Output = Refused> + Send + use<> {
        let mut tokens = self.tokens.clone();
        let held = who.token().map(|name| self.tokens.borrow().get(name).cloned());
        async move {
            let Some(held) = held else { return pending().await };
            let Some(held) = held else { return Refused::UnknownToken };
            let left = held
                .expires
                .map_or(Duration::MAX, |at| Duration::from_millis(at.since_ms(Timestamp::wall())));
            let revoked =
                async { tokens.wait_for(|tokens| tokens.get(&held.name) != Some(&held)).await.is_ok() };
            match timeout(left, revoked).await {
                Ok(true) => Refused::UnknownToken,
                // The JobManager is stopping, which says nothing about the token.
                Ok(false) => pending().await,
                Err(_) => Refused::ExpiredToken,
            }
        }
    }

    fn bearer(&self, authorization: &[u8], now: Timestamp) -> Result<Caller, Refused> {
        let text = std::str::from_utf8(authorization).map_err(|_| Refused::OtherScheme)?;
        let (scheme, token) = text.split_once(' ').ok_or(Refused::OtherScheme)?;
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Err(Refused::OtherScheme);
        }
        self.holder(token, now)
    }

    fn holder(&self, token: &str, now: Timestamp) -> Result<Caller, Refused> {
        let tokens = self.tokens.borrow().clone();
        let token = TokenDigest::of(token.trim()).find(&tokens).ok_or(Refused::UnknownToken)?;
        if token.has_expired(now) {
            return Err(Refused::ExpiredToken);
        }
        let who = match &token.user {
            Some(user) => Identity::User { name: user.clone(), token: Some(token.name.clone()) },
            None => Identity::Token(token.name.clone()),
        };
        Ok(Caller { who, role: token.role })
    }
}

/// Returns whether `origin` is a loopback host. Only pages served from there may call without a token.
fn is_loopback_origin(origin: &[u8]) -> bool {
    let Some(uri) = std::str::from_utf8(origin).ok().and_then(|text| text.parse::<http::Uri>().ok()) else {
        return false;
    };
    let host = uri.host().unwrap_or_default();
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{TokenRecord, token};

    fn access(login: Login, expires: Option<Timestamp>) -> (Access, String) {
        let text = token::make().unwrap();
        let (name, digest) = ("ci".to_owned(), TokenDigest::of(&text));
        let (role, created, by) = (Role::Submit, Timestamp(0), String::new());
        let record = TokenRecord { name: name.clone(), digest, role, created, expires, by, user: None };
        let (_, tokens) = watch::channel(Arc::new([(name, record)].into()));
        (Access { login, tokens, revoked_tokens: None }, format!("Bearer {text}"))
    }

    fn call<'a>(address: &str, authorization: Option<&'a str>) -> Credentials<'a> {
        let authorization = authorization.map(str::as_bytes);
        let address = address.parse().unwrap();
        Credentials { address, of_cluster: false, authorization, origin: None, cookie: None }
    }

    #[test]
    fn a_token_identifies_the_caller_until_it_expires() {
        let (access, bearer) = access(Login::Others, Some(Timestamp(10)));
        let caller = access.identify(call("10.0.0.1", Some(&bearer)), Timestamp(9)).unwrap();
        assert_eq!((caller.who.to_string().as_str(), caller.role), ("token ci", Role::Submit));
        let lower = bearer.replace("Bearer", "bearer");
        assert!(access.identify(call("10.0.0.1", Some(&lower)), Timestamp(9)).is_ok());
        for (authorization, now, refused) in [
            (bearer.as_str(), 10, Refused::ExpiredToken),
            ("Bearer thalweg_00", 9, Refused::UnknownToken),
            ("Bearer ", 9, Refused::UnknownToken),
            ("Bearer", 9, Refused::OtherScheme),
            ("Basic YTpi", 9, Refused::OtherScheme),
        ] {
            // An invalid token is rejected even from loopback, which needs no token.
            for address in ["10.0.0.1", "127.0.0.1"] {
                let identified = access.identify(call(address, Some(authorization)), Timestamp(now));
                assert_eq!(identified, Err(refused.clone()), "{authorization}");
            }
        }
    }

    #[test]
    fn a_stale_cookie_does_not_lock_out_a_caller_who_needs_no_token() {
        let (access, bearer) = access(Login::Others, Some(Timestamp(10)));
        let from = |address| Credentials { cookie: bearer.strip_prefix("Bearer "), ..call(address, None) };
        assert_eq!(access.identify(from("127.0.0.1"), Timestamp(9)).unwrap().role, Role::Submit);
        assert_eq!(access.identify(from("127.0.0.1"), Timestamp(10)).unwrap().who, Identity::Loopback);
        assert_eq!(access.identify(from("10.0.0.1"), Timestamp(10)), Err(Refused::ExpiredToken));
    }

    #[test]
    fn without_a_token_the_address_and_origin_decide() {
        let now = Timestamp(1);
        let (others, _) = access(Login::Others, None);
        for here in ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"] {
            assert_eq!(others.identify(call(here, None), now).unwrap().who, Identity::Loopback);
        }
        assert_eq!(others.identify(call("10.0.0.1", None), now), Err(Refused::NoToken));
        for (origin, is_allowed) in [
            ("http://localhost:8081", true),
            ("http://127.0.0.1:3000", true),
            ("http://[::1]:3000", true),
            ("http://evil.example:8081", false),
            ("http://localhost.evil.example", false),
            ("null", false),
        ] {
            let from_page = Credentials { origin: Some(origin.as_bytes()), ..call("127.0.0.1", None) };
            assert_eq!(others.identify(from_page, now).is_ok(), is_allowed, "{origin}");
        }
        let (everybody, _) = access(Login::Everybody, None);
        assert_eq!(everybody.identify(call("127.0.0.1", None), now), Err(Refused::NoToken));
        let of_cluster = Credentials { of_cluster: true, ..call("10.0.0.1", None) };
        assert_eq!(everybody.identify(of_cluster, now).unwrap().who, Identity::Cluster);
        let (nobody, _) = access(Login::Nobody, None);
        assert_eq!(nobody.identify(call("10.0.0.1", None), now).unwrap().who, Identity::Anybody);
    }
}
