//! The `/tokens` routes, which create, list and revoke bearer tokens. Administrators manage all tokens, and
//! users their own.

use std::time::Duration;

use axum::{
    Json,
    extract::{Extension, State},
    http::StatusCode,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thalweg_graph::options::IMPERSONATION;
use thalweg_scheduler_core::{
    access::{Caller, Identity, Role, TokenDigest, TokenRecord, token},
    clock::Timestamp,
};
use thalweg_scheduler_dispatcher::dispatcher;

use super::{api::Api, bodies::Empty, error::ApiError, ids::TokenPath, parameters::JsonBody};

/// Number of random hex digits in a generated token name.
const NAME_DIGITS: usize = 8;
/// The default lifetime of a user's token, which would otherwise outlast the user's account.
const USER_TOKEN_LIFETIME: Duration = Duration::from_secs(30 * 24 * 3_600);

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenRequest {
    role: Role,
    /// Defaults to a random name.
    name: Option<String>,
    /// By default a user's token expires after 30 days, and another never.
    expires_in_ms: Option<u64>,
    /// The user as whom its holder acts. Defaults to the caller, if that is a Kerberos user.
    user: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub struct TokenCreated {
    #[serde(flatten)]
    details: Token,
    /// The secret, to be sent as `Authorization: Bearer <token>`.
    token: String,
}

/// Creates a token. Only this response ever contains the secret.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    JsonBody(request): JsonBody<TokenRequest>,
) -> Result<(StatusCode, Json<TokenCreated>), ApiError> {
    let user = user_of(&request, &caller)?;
    let secret = token::make().ok_or_else(no_random)?;
    let reserves_names = user.is_some() || api.options.get(&IMPERSONATION) != Ok(false);
    let name = match request.name {
        Some(name) if reserves_names && token::is_built_in(&name) => {
            let text = format!("`{name}` is the name of a built-in token: choose another");
            return Err(ApiError::bad_request("invalid-name", text));
        }
        Some(name) if token::is_name(&name) => name,
        Some(_) => {
            let text = "a token's name has 1 to 64 letters, digits, `-`, `_` and `.`";
            return Err(ApiError::bad_request("invalid-name", text));
        }
        None => {
            let digits = token::make().ok_or_else(no_random)?;
            format!("token-{}", &digits[digits.len() - NAME_DIGITS..])
        }
    };
    let lifetime =
        request.expires_in_ms.map(Duration::from_millis).or(user.is_some().then_some(USER_TOKEN_LIFETIME));
    let created = Timestamp::wall();
    let record = TokenRecord {
        name,
        digest: TokenDigest::of(&secret),
        role: request.role,
        created,
        expires: lifetime.map(|time| created.after(time)),
        by: caller.who.to_string(),
        user,
    };
    api.dispatcher.create_token(record.clone()).await?;
    Ok((StatusCode::CREATED, Json(TokenCreated { details: Token::of(&record), token: secret })))
}

/// Returns the user of a requested token, if the caller may create that token.
fn user_of(request: &TokenRequest, caller: &Caller) -> Result<Option<String>, ApiError> {
    if request.user.as_deref().is_some_and(|user| !token::is_user_name(user)) {
        let text = "`user` is a short name of 1 to 255 bytes, without a leading `-`, spaces or any of `/@,:*`, \
                    and not the name of a built-in token";
        return Err(ApiError::bad_request("invalid-name", text));
    }
    let Identity::User { name, token } = &caller.who else { return Ok(request.user.clone()) };
    let user = request.user.as_ref().unwrap_or(name);
    let text = if token.is_some() {
        // The new token would outlive this one's expiry or revocation.
        "a user's token cannot create tokens; run `kinit`, and send no token".to_owned()
    } else if request.role > caller.role {
        format!("{} has the role `{}`, and cannot create a token with a higher one", caller.who, caller.role)
    } else if user != name && caller.role < Role::Admin {
        format!("a token for another user needs the role `admin`; {} has `{}`", caller.who, caller.role)
    } else {
        return Ok(Some(user.clone()));
    };
    Err(ApiError::new(StatusCode::FORBIDDEN, "role", text))
}

fn is_own(record: &TokenRecord, caller: &Caller) -> bool {
    matches!(&caller.who, Identity::User { name, .. } if record.user.as_ref() == Some(name))
}

#[derive(Serialize, JsonSchema)]
pub struct Tokens {
    tokens: Vec<Token>,
}

pub async fn list(State(api): State<Api>, Extension(caller): Extension<Caller>) -> Json<Tokens> {
    let tokens = api.access.tokens.borrow().clone();
    let visible = tokens.values().filter(|record| caller.role == Role::Admin || is_own(record, &caller));
    Json(Tokens { tokens: visible.map(Token::of).collect() })
}

pub async fn revoke(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    TokenPath(name): TokenPath,
) -> Result<Json<Empty>, ApiError> {
    let tokens = api.access.tokens.borrow().clone();
    if caller.role < Role::Admin && !tokens.get(&name).is_some_and(|record| is_own(record, &caller)) {
        return Err(dispatcher::Error::UnknownToken(name).into());
    }
    api.dispatcher.revoke_token(name.clone()).await?;
    if let Some((store, record)) = api.access.revoked_tokens.as_ref().zip(tokens.get(&name)) {
        store.add(&record.digest).await;
    }
    Ok(Json(Empty {}))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Token {
    name: String,
    role: Role,
    created: Timestamp,
    expires: Option<Timestamp>,
    created_by: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
}

impl Token {
    fn of(record: &TokenRecord) -> Self {
        let TokenRecord { name, role, created, expires, by, user, .. } = record.clone();
        Self { name, role, created, expires, created_by: by, user }
    }
}

fn no_random() -> ApiError {
    ApiError::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "internal",
        "the system's random number generator failed",
    )
}
