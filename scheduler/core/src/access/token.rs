//! Bearer tokens. A token is 32 random bytes in hex and is shown only once. Only its SHA-256 is stored.
//!
//! A token of that length cannot be guessed, so a slow password hash would add latency and no security.

use std::collections::BTreeMap;

use ring::rand::{SecureRandom as _, SystemRandom};
use serde::{Deserialize, Serialize};

use super::Role;
use crate::{clock::Timestamp, digest::Digest};

/// Maximum number of tokens that belong to no user.
pub const TOKENS_MAX: usize = 1_000;
pub const TOKENS_PER_USER_MAX: usize = 20;
/// Counted apart, so that users cannot keep an administrator from making a token.
const TOKENS_OF_USERS_MAX: usize = 10_000;
const USER_BYTES_MAX: usize = 255;
const NAME_LENGTH_MAX: usize = 64;
/// Starts every token, so that a leaked one is easy to recognize.
const PREFIX: &str = "thalweg_";
const SECRET_BYTES: usize = 32;

/// The name of the token of whoever has started a cluster on YARN.
pub const YARN_ADMIN_TOKEN: &str = "yarn-submitter";
/// The same on Mesos and Kubernetes.
pub const HOSTED_ADMIN_TOKEN: &str = "admin-token";

/// All tokens of the cluster, keyed by name.
pub type Tokens = BTreeMap<String, TokenRecord>;

/// A token as stored in the replicated state, without the secret itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    pub name: String,
    pub digest: TokenDigest,
    pub role: Role,
    pub created: Timestamp,
    /// `None` if the token never expires.
    pub expires: Option<Timestamp>,
    /// The caller who created the token.
    pub by: String,
    /// The user as whom its holder acts. With `None`, the holder goes by the token's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
}

impl TokenRecord {
    /// Returns whether `now` is at or after the expiry time.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|expires| expires <= now)
    }

    /// Returns the limit that adding this token to `tokens` would exceed.
    pub fn exceeded_limit(&self, tokens: &Tokens) -> Option<usize> {
        let of_same_user = tokens.values().filter(|token| token.user == self.user).count();
        let of_users = tokens.values().filter(|token| token.user.is_some()).count();
        match self.user {
            None => (of_same_user >= TOKENS_MAX).then_some(TOKENS_MAX),
            Some(_) if of_same_user >= TOKENS_PER_USER_MAX => Some(TOKENS_PER_USER_MAX),
            Some(_) => (of_users >= TOKENS_OF_USERS_MAX).then_some(TOKENS_OF_USERS_MAX),
        }
    }
}

/// The SHA-256 of a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TokenDigest(Digest);

impl TokenDigest {
    /// Hashes a token, including its prefix.
    pub fn of(token: &str) -> Self {
        Self(Digest::of(token.as_bytes()))
    }

    pub(super) fn to_hex(&self) -> String {
        self.0.to_string()
    }

    /// Returns the token with this digest. The comparison need not take constant time, because a matching
    /// prefix of a digest reveals nothing about the token.
    pub fn find(self, tokens: &Tokens) -> Option<&TokenRecord> {
        tokens.values().find(|token| token.digest == self)
    }
}

/// Generates a token. Returns `None` if the system's random number generator fails.
pub fn make() -> Option<String> {
    let mut secret = [0; SECRET_BYTES];
    SystemRandom::new().fill(&mut secret).ok()?;
    Some(format!("{PREFIX}{}", hex(&secret)))
}

/// Returns whether `name` is a valid token name. Names must be safe to use in logs and URL paths.
pub fn is_name(name: &str) -> bool {
    let known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    !name.is_empty() && name.len() <= NAME_LENGTH_MAX && name.chars().all(known)
}

/// Returns whether `name` is that of a token whose holder acts as the cluster's own user.
pub fn is_built_in(name: &str) -> bool {
    [YARN_ADMIN_TOKEN, HOSTED_ADMIN_TOKEN].contains(&name)
}

/// Returns whether `name` is a short name that is safe in lists, in logs and as a command's argument.
/// A user named like a built-in token would own its jobs, and would not be impersonated.
pub fn is_user_name(name: &str) -> bool {
    let is_unsafe = |c: char| c.is_whitespace() || c.is_control() || matches!(c, '/' | '@' | ',' | ':' | '*');
    (1..=USER_BYTES_MAX).contains(&name.len())
        && !name.starts_with('-')
        && !name.contains(is_unsafe)
        && !is_built_in(name)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_found_by_their_digests_which_survive_the_log() {
        let token = make().unwrap();
        assert_eq!(token.len(), PREFIX.len() + 64);
        assert_ne!(make().unwrap(), token);
        let digest = TokenDigest::of(&token);
        let text = serde_json::to_string(&digest).unwrap();
        assert!(!text.contains(&token[PREFIX.len()..]) && text.len() == 66);
        assert_eq!(serde_json::from_str::<TokenDigest>(&text).unwrap(), digest);
        for wrong in ["\"\"", "\"00\"", &text.replace(&text[1..3], "zz"), "\"é\""] {
            assert!(serde_json::from_str::<TokenDigest>(wrong).is_err(), "{wrong}");
        }
        let record = TokenRecord {
            name: "ci".to_owned(),
            digest: digest.clone(),
            role: Role::Read,
            created: Timestamp(0),
            expires: Some(Timestamp(5)),
            by: String::new(),
            user: None,
        };
        assert!(!record.has_expired(Timestamp(4)) && record.has_expired(Timestamp(5)));
        let tokens: Tokens = [("ci".to_owned(), record)].into();
        assert_eq!(digest.find(&tokens).unwrap().name, "ci");
        assert!(TokenDigest::of("thalweg_").find(&tokens).is_none());
    }

    #[test]
    fn names_are_plain() {
        assert!(is_name("ci-2.nightly_A"));
        for name in ["", "a b", "a/b", "a\nb", "ä", &"a".repeat(65)] {
            assert!(!is_name(name), "{name}");
        }
    }
}
