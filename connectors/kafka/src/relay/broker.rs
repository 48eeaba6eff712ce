//! A connection to a broker, with the requests that come before the login.

use std::time::Duration;

use bytes::Bytes;
use krafka::{
    __private::{
        protocol::{
            ApiKey, ApiVersionsResponse, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
            SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, VersionedDecode as _,
        },
        tls::connect_tls,
        util::parse_bootstrap_servers,
    },
    KrafkaError,
    error::ErrorCode,
};
use tokio::{net::TcpStream, time::timeout};

use super::{
    failure::Failure,
    frame::{self, Stream},
};
use crate::{properties::Properties, tls};

/// How long a probe waits for one bootstrap server.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection to a broker.
pub struct Session {
    pub stream: Box<dyn Stream>,
    /// The version of `SaslAuthenticate`: 1 since Kafka 2.2, 0 since 1.0, and none before.
    pub sasl_version: Option<i16>,
    /// The broker's `connections.max.reauth.ms`, or 0.
    pub lifetime_ms: i64,
}

/// Connects to the first bootstrap server that answers, without logging in.
pub async fn probe(servers: &str, properties: &Properties) -> Option<Session> {
    for server in parse_bootstrap_servers(servers).ok()? {
        let (host, port) = server.rsplit_once(':')?;
        let opening = Session::open(properties, host.trim_matches(['[', ']']), port.parse().ok()?);
        if let Ok(Ok(session)) = timeout(PROBE_TIMEOUT, opening).await {
            return Some(session);
        }
    }
    None
}

impl Session {
    /// Connects, starts TLS if the table has it, and asks for the broker's versions.
    pub async fn open(properties: &Properties, host: &str, port: u16) -> Result<Self, Failure> {
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn Stream> = if properties.has_tls() {
            let config = tls::for_relay(properties).await.map_err(Failure::Tls)?;
            Box::new(connect_tls(socket, host, None, &config.into()).await.map_err(Failure::Tls)?)
        } else {
            Box::new(socket)
        };
        let mut body = call(&mut stream, ApiKey::ApiVersions, 0, |_| Ok(())).await?;
        let versions = ApiVersionsResponse::decode_v0(&mut body).map_err(|_| Failure::Protocol)?;
        let sasl_version =
            versions.get_api_version(ApiKey::SaslAuthenticate).and_then(|range| range.negotiate_max(1));
        Ok(Self { stream, sasl_version, lifetime_ms: 0 })
    }

    pub async fn select_mechanism(&mut self, mechanism: &str) -> Result<(), Failure> {
        self.sasl_version.ok_or(Failure::TooOld)?;
        let request = SaslHandshakeRequest::new(mechanism);
        let mut body =
            call(&mut self.stream, ApiKey::SaslHandshake, 1, |frame| request.encode_v1(frame)).await?;
        let response = SaslHandshakeResponse::decode_v0(&mut body).map_err(|_| Failure::Protocol)?;
        match response.error_code {
            ErrorCode::None => Ok(()),
            ErrorCode::UnsupportedSaslMechanism => {
                Err(Failure::OtherMechanisms { offered: response.enabled_mechanisms.join(", ") })
            }
            _ => Err(Failure::NoSasl),
        }
    }

    /// Sends a message of the mechanism, and returns the broker's. Only Kerberos has a `principal`.
    pub async fn authenticate(
        &mut self,
        message: Vec<u8>,
        principal: Option<&str>,
    ) -> Result<Vec<u8>, Failure> {
        let version = self.sasl_version.ok_or(Failure::TooOld)?;
        let request = SaslAuthenticateRequest::new(message);
        // The two versions differ only in the response.
        let mut body =
            call(&mut self.stream, ApiKey::SaslAuthenticate, version, |frame| request.encode_v0(frame))
                .await?;
        let response =
            SaslAuthenticateResponse::decode_versioned(version, &mut body).map_err(|_| Failure::Protocol)?;
        if response.is_ok() {
            self.lifetime_ms = response.session_lifetime_ms;
            return Ok(response.auth_bytes);
        }
        let reason = response.error_message.unwrap_or_else(|| "it gave no reason".to_owned());
        Err(match principal {
            Some(principal) => Failure::Refused { principal: principal.to_owned(), reason },
            None => Failure::Password(reason),
        })
    }
}

/// Sends a request, and returns the body of its response.
async fn call(
    stream: &mut impl Stream,
    key: ApiKey,
    version: i16,
    encode: impl FnOnce(&mut Vec<u8>) -> Result<(), KrafkaError>,
) -> Result<Bytes, Failure> {
    let mut request = Vec::new();
    let header = RequestHeader::new(key, version, 0).with_client_id("thalweg");
    header.encode(&mut request).and_then(|()| encode(&mut request)).map_err(|_| Failure::Protocol)?;
    frame::write(stream, &request).await?;
    let mut response = frame::read(stream).await?.ok_or(Failure::Protocol)?;
    ResponseHeader::decode(&mut response, key, version).map_err(|_| Failure::Protocol)?;
    Ok(response)
}
