//! The relay's side of the handshake with the client library: SOCKS5 (RFC 1928), then SCRAM (RFC 5802).
//!
//! SOCKS5 names the broker. SCRAM keeps the machine's other users out of the relay. Its last response also
//! gives the library the broker's refusal or the session's lifetime, for which SOCKS5 has no field.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr},
    num::NonZeroU32,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::{Buf as _, BufMut as _, Bytes};
use krafka::{auth::AuthConfig, error::ErrorCode};
use ring::{digest, hmac, pbkdf2};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use uuid::Uuid;

use super::frame;

const SOCKS_NO_AUTHENTICATION: [u8; 2] = [5, 0];
const SOCKS_CONNECTED: [u8; 10] = [5, 0, 0, 1, 0, 0, 0, 0, 0, 0];
const SOCKS_IPV4: u8 = 1;
const SOCKS_IPV6: u8 = 4;

/// The password is random, so neither the salt nor the iterations protect it. The library accepts no fewer.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("it is not 0");
const SALT: &[u8] = b"thalweg";

/// The password that the relay shares with the client library, and the keys that SCRAM derives from it.
pub struct Password {
    text: String,
    client_key: hmac::Tag,
    server_key: hmac::Tag,
}

/// A client that has proved the password, and waits for the last response of the handshake.
pub struct Handshake {
    pub host: String,
    pub port: u16,
    stream: TcpStream,
    correlation_id: i32,
    server_signature: hmac::Tag,
}

impl Password {
    pub fn random() -> Self {
        let (text, mut salted) = (Uuid::new_v4().to_string(), [0; digest::SHA256_OUTPUT_LEN]);
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, SALT, text.as_bytes(), &mut salted);
        Self { text, client_key: sign(&salted, "Client Key"), server_key: sign(&salted, "Server Key") }
    }

    /// Returns the settings with which the client library proves this password.
    pub fn auth_config(&self) -> AuthConfig {
        AuthConfig::sasl_scram_sha256("relay", &self.text)
    }

    fn client_proof(&self, transcript: &str) -> String {
        let key = self.client_key.as_ref();
        let signature = sign(digest::digest(&digest::SHA256, key).as_ref(), transcript);
        BASE64_STANDARD.encode(Vec::from_iter(key.iter().zip(signature.as_ref()).map(|(a, b)| a ^ b)))
    }
}

impl Handshake {
    /// Runs the handshake up to its last response. Fails unless the client knows the password.
    pub async fn receive(mut stream: TcpStream, password: &Password) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let (host, port) = socks_target(&mut stream).await?;

        let (correlation_id, _mechanism) = request(&mut stream).await?;
        let no_error_and_no_mechanisms = [0; 6];
        let response = [&correlation_id.to_be_bytes()[..], &no_error_and_no_mechanisms].concat();
        frame::write(&mut stream, &response).await?;

        let (correlation_id, client_first) = scram_request(&mut stream).await?;
        let client_first = client_first.strip_prefix("n,,").ok_or(io::ErrorKind::InvalidData)?;
        let (_, nonce) = client_first.split_once(",r=").ok_or(io::ErrorKind::InvalidData)?;
        let server_first =
            format!("r={nonce}{},s={},i={ITERATIONS}", Uuid::new_v4(), BASE64_STANDARD.encode(SALT));
        frame::write(&mut stream, &scram_response(correlation_id, Ok(&server_first), 0)).await?;

        let (correlation_id, client_final) = scram_request(&mut stream).await?;
        let (client_final, proof) = client_final.split_once(",p=").ok_or(io::ErrorKind::InvalidData)?;
        let transcript = format!("{client_first},{server_first},{client_final}");
        // The proof is valid for this nonce only, so the time of the comparison tells nothing of use.
        if proof != password.client_proof(&transcript) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let server_signature = sign(password.server_key.as_ref(), &transcript);
        Ok(Self { host, port, stream, correlation_id, server_signature })
    }

    /// Completes the handshake. The library replaces the connection within `lifetime_ms`, unless that is 0.
    pub async fn accept(mut self, lifetime_ms: i64) -> io::Result<TcpStream> {
        let server_final = format!("v={}", BASE64_STANDARD.encode(self.server_signature));
        let response = scram_response(self.correlation_id, Ok(&server_final), lifetime_ms);
        frame::write(&mut self.stream, &response).await?;
        Ok(self.stream)
    }

    /// Ends the handshake with an error that the library does not retry.
    pub async fn refuse(mut self, message: &str) -> io::Result<()> {
        frame::write(&mut self.stream, &scram_response(self.correlation_id, Err(message), 0)).await
    }
}

fn sign(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

/// Answers a SOCKS5 greeting and a `CONNECT` request, and returns the host and the port in the request.
async fn socks_target(stream: &mut TcpStream) -> io::Result<(String, u16)> {
    let _version = stream.read_u8().await?;
    let _methods = socks_bytes(stream).await?;
    stream.write_all(&SOCKS_NO_AUTHENTICATION).await?;
    let [_version, _command, _reserved, address_type] = stream.read_u32().await?.to_be_bytes();
    let host = match address_type {
        SOCKS_IPV4 => Ipv4Addr::from(stream.read_u32().await?).to_string(),
        SOCKS_IPV6 => Ipv6Addr::from(stream.read_u128().await?).to_string(),
        _ => String::from_utf8_lossy(&socks_bytes(stream).await?).into_owned(),
    };
    let port = stream.read_u16().await?;
    stream.write_all(&SOCKS_CONNECTED).await?;
    Ok((host, port))
}

async fn socks_bytes(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u8().await?.into()];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Reads a Kafka request, and returns its correlation id and its body.
async fn request(stream: &mut TcpStream) -> io::Result<(i32, Bytes)> {
    let mut request = frame::read(stream).await?.ok_or(io::ErrorKind::InvalidData)?;
    let (_key_and_version, correlation_id) = (request.try_get_i32()?, request.try_get_i32()?);
    let client_id_bytes = request.try_get_i16()?.max(0) as usize;
    Ok((correlation_id, request.split_off(client_id_bytes.min(request.len()))))
}

/// Reads a `SaslAuthenticate` request, and returns its correlation id and its SCRAM message.
async fn scram_request(stream: &mut TcpStream) -> io::Result<(i32, String)> {
    let (correlation_id, mut body) = request(stream).await?;
    let _length = body.try_get_i32()?;
    Ok((correlation_id, String::from_utf8_lossy(&body).into_owned()))
}

/// Encodes version 1 of a `SaslAuthenticate` response, with a SCRAM message or with an error message.
fn scram_response(correlation_id: i32, outcome: Result<&str, &str>, lifetime_ms: i64) -> Vec<u8> {
    let (code, error, message) = match outcome {
        Ok(message) => (ErrorCode::None, "", message),
        Err(error) => (ErrorCode::SaslAuthenticationFailed, error, ""),
    };
    let error = &error[..error.floor_char_boundary(i16::MAX as usize)];
    let mut response = Vec::new();
    response.put_i32(correlation_id);
    response.put_i16(code.to_i16());
    response.put_i16(error.len() as i16);
    response.put_slice(error.as_bytes());
    response.put_i32(message.len() as i32);
    response.put_slice(message.as_bytes());
    response.put_i64(lifetime_ms);
    response
}

#[cfg(test)]
mod tests {
    use krafka::{Kafka, ProxyConfig};
    use tokio::net::TcpListener;

    use super::*;

    /// Lets the client library connect with one password to a relay that has another, or the same.
    async fn target(broker: &str, client: &Password, relay: &Password) -> io::Result<(String, u16)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let proxy = ProxyConfig::new(listener.local_addr()?.to_string());
        let client =
            tokio::spawn(Kafka::builder(broker).proxy(proxy).security(client.auth_config()).connect());
        let handshake = Handshake::receive(listener.accept().await?.0, relay).await;
        client.abort();
        handshake.map(|handshake| (handshake.host, handshake.port))
    }

    #[tokio::test]
    async fn only_a_client_with_the_password_can_name_a_broker() {
        let password = Password::random();
        for (broker, host) in [("localhost:1", "localhost"), ("127.0.0.1:1", "127.0.0.1"), ("[::1]:1", "::1")]
        {
            assert_eq!(target(broker, &password, &password).await.unwrap(), (host.to_owned(), 1));
        }
        let error = target("localhost:1", &Password::random(), &password).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }
}
