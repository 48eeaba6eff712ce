//! The challenge-response handshake in which two processes prove that they know the cluster secret.
//!
//! Each side sends a random nonce, and then a proof: an HMAC over both nonces. The secret never crosses the
//! network, and a recorded proof is useless in another handshake. The client proves itself first, and sends
//! nothing else until the server has done so too. Under TLS the proofs also cover a channel [`Binding`], so a
//! man in the middle cannot relay them from one connection to another.
//!
//! ```text
//! client                                   server
//! OPENING, purpose, has secret?, nonce ->
//!                                       <- CHALLENGE, nonce | REFUSED, reason | OPEN (neither has a secret)
//! proof                                ->
//!                                       <- PROVEN, proof    | REFUSED, reason
//! ```
//!
//! Nonces and proofs are 32 bytes long.

use std::{io, time::Duration};

use ring::rand::{SecureRandom as _, SystemRandom};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    time::timeout,
};

use crate::secret::{ClusterSecret, PROOF_BYTES};

/// The magic bytes that start a handshake. No HTTP request starts with them.
pub const OPENING: [u8; 8] = *b"THALWEG\x02";
/// The first byte of a TLS handshake.
const TLS_FIRST_BYTE: u8 = 0x16;
/// The time allowed for the whole handshake.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

const NONCE_BYTES: usize = 32;
type Nonce = [u8; NONCE_BYTES];

const OPEN: u8 = 0;
const CHALLENGE: u8 = 1;
const PROVEN: u8 = 2;
const REFUSED: u8 = 3;

const WRONG_SECRET: u8 = 1;
const NO_SECRET_THERE: u8 = 2;
const NO_SECRET_HERE: u8 = 3;
const OTHER_PURPOSE: u8 = 4;
const NO_TLS_THERE: u8 = 5;
const NO_CERTIFICATE_THERE: u8 = 6;

/// The channel binding: keying material known only to the two ends of a TLS connection. `None` without TLS.
pub type Binding = Option<[u8; 32]>;

/// The kind of connection. A proof for one kind is invalid for the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Requests and sessions on the control port.
    Control = 1,
    /// Exchanges on a worker's data port.
    Data = 2,
}

/// The reason for a failed handshake. `Here` refers to this process and `There` to the peer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "the cluster's secret differs between the two sides: give both processes the same `security.cluster.secret-file`"
    )]
    WrongSecret,
    #[error(
        "the other side asks for the cluster's secret and there is none here: set `security.cluster.secret-file`"
    )]
    NoSecretHere,
    #[error(
        "this side asks for the cluster's secret and the other side has none: set `security.cluster.secret-file` there"
    )]
    NoSecretThere,
    #[error("the other side speaks TLS and this one does not: set `security.ssl.enabled`")]
    NoTlsHere,
    #[error(
        "the other side requires a client certificate and there is none here: set `security.ssl.certificate`"
    )]
    NoCertificateHere,
    #[error(
        "this side requires a client certificate and the other side has shown none: set \
         `security.ssl.certificate` there"
    )]
    NoCertificateThere,
    /// The peer uses another protocol, version or [`Purpose`].
    #[error("the other side is not a Thalweg process of this version, or this is the wrong port")]
    Strange,
    /// The handshake timed out.
    #[error("the other side did not authenticate within {} s", HANDSHAKE_TIMEOUT.as_secs())]
    Silent,
    #[error("the connection broke before the other side had authenticated")]
    Broken(#[from] io::Error),
}

impl Error {
    /// Returns whether one side rejected the other, as opposed to a timeout or an I/O error.
    pub fn is_refusal(&self) -> bool {
        !matches!(self, Error::Silent | Error::Broken(_))
    }
}

/// Performs the client side of the handshake.
pub async fn dial<S>(
    stream: &mut S,
    purpose: Purpose,
    secret: Option<&ClusterSecret>,
    binding: Binding,
) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    with_timeout(HANDSHAKE_TIMEOUT, async {
        let ours = nonce()?;
        let mut opening = OPENING.to_vec();
        opening.extend([purpose as u8, u8::from(secret.is_some())]);
        opening.extend(ours);
        stream.write_all(&opening).await?;
        stream.flush().await?;
        let (secret, theirs) = match (stream.read_u8().await?, secret) {
            (OPEN, None) => return Ok(()),
            (CHALLENGE, Some(secret)) => (secret, read_nonce(stream).await?),
            (REFUSED, _) => return Err(refusal(stream.read_u8().await?)),
            _ => return Err(Error::Strange),
        };
        stream.write_all(&secret.proof(&transcript(CLIENT_ROLE, purpose, &ours, &theirs, &binding))).await?;
        stream.flush().await?;
        match stream.read_u8().await? {
            PROVEN => {}
            REFUSED => return Err(refusal(stream.read_u8().await?)),
            _ => return Err(Error::Strange),
        }
        let proof = read_nonce(stream).await?;
        let proven = secret.proves(&transcript(SERVER_ROLE, purpose, &ours, &theirs, &binding), &proof);
        if proven { Ok(()) } else { Err(Error::WrongSecret) }
    })
    .await
}

/// Performs the server side of the handshake.
pub async fn accept<S>(
    stream: &mut S,
    purpose: Purpose,
    secret: Option<&ClusterSecret>,
    binding: Binding,
) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    with_timeout(HANDSHAKE_TIMEOUT, async {
        let mut opening = [0; OPENING.len()];
        stream.read_exact(&mut opening).await?;
        match opening {
            OPENING => respond(stream, purpose, secret, binding).await,
            [TLS_FIRST_BYTE, ..] => Err(Error::NoTlsHere),
            _ => Err(Error::Strange),
        }
    })
    .await
}

/// Like [`accept`], for a caller that has already read [`OPENING`].
pub async fn accept_opened<S>(
    stream: &mut S,
    purpose: Purpose,
    secret: Option<&ClusterSecret>,
    binding: Binding,
) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    with_timeout(HANDSHAKE_TIMEOUT, respond(stream, purpose, secret, binding)).await
}

/// Rejects a client that connected without TLS. The caller has already read [`OPENING`].
pub async fn refuse_plain<S>(stream: &mut S) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    refuse_opened(stream, NO_TLS_THERE).await
}

/// Rejects a client that presented no certificate, and always returns an error. The caller has already read
/// [`OPENING`].
pub async fn refuse_uncertified<S>(stream: &mut S) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    with_timeout(HANDSHAKE_TIMEOUT, async {
        refuse_opened(stream, NO_CERTIFICATE_THERE).await?;
        Err(Error::NoCertificateThere)
    })
    .await
}

async fn refuse_opened<S>(stream: &mut S, reason: u8) -> io::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    // Read the rest first: closing with unread data could reset the connection before the peer sees the
    // reason.
    read_opening(stream).await?;
    send(stream, &[REFUSED, reason]).await?;
    stream.shutdown().await
}

/// Reads the fields after [`OPENING`]: the purpose, whether the client has a secret, and its nonce.
async fn read_opening(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, bool, Nonce)> {
    Ok((stream.read_u8().await?, stream.read_u8().await? == 1, read_nonce(stream).await?))
}

async fn respond<S>(
    stream: &mut S,
    purpose: Purpose,
    secret: Option<&ClusterSecret>,
    binding: Binding,
) -> Result<(), Error>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let (peer_purpose, peer_has_secret, theirs) = read_opening(stream).await?;
    let purpose_matches = peer_purpose == purpose as u8;
    if !purpose_matches {
        return refuse(stream, OTHER_PURPOSE, Error::Strange).await;
    }
    let secret = match (secret, peer_has_secret) {
        (None, false) => return Ok(send(stream, &[OPEN]).await?),
        (None, true) => return refuse(stream, NO_SECRET_THERE, Error::NoSecretHere).await,
        (Some(_), false) => return refuse(stream, NO_SECRET_HERE, Error::NoSecretThere).await,
        (Some(secret), true) => secret,
    };
    let ours = nonce()?;
    send(stream, &[&[CHALLENGE][..], &ours].concat()).await?;
    let proof = read_nonce(stream).await?;
    if !secret.proves(&transcript(CLIENT_ROLE, purpose, &theirs, &ours, &binding), &proof) {
        return refuse(stream, WRONG_SECRET, Error::WrongSecret).await;
    }
    let proof = secret.proof(&transcript(SERVER_ROLE, purpose, &theirs, &ours, &binding));
    Ok(send(stream, &[&[PROVEN][..], &proof].concat()).await?)
}

const CLIENT_ROLE: &[u8] = b"thalweg handshake: dials";
const SERVER_ROLE: &[u8] = b"thalweg handshake: is dialled";

/// Returns the data that a proof covers: the sender's role, the purpose, both nonces and the channel binding.
/// A proof therefore cannot be reflected to its sender or used on another connection.
fn transcript<'a>(
    role: &'a [u8],
    purpose: Purpose,
    client_nonce: &'a Nonce,
    server_nonce: &'a Nonce,
    binding: &'a Binding,
) -> Vec<&'a [u8]> {
    let purpose: &[u8] = match purpose {
        Purpose::Control => b"control",
        Purpose::Data => b"data",
    };
    let mut transcript = vec![role, purpose, client_nonce, server_nonce];
    transcript.extend(binding.as_ref().map(|binding| &binding[..]));
    transcript
}

async fn with_timeout(time: Duration, opening: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
    timeout(time, opening).await.unwrap_or(Err(Error::Silent))
}

/// Sends the reason code, shuts the stream down and returns `error`. Returns an I/O error instead if the peer
/// is gone.
async fn refuse(stream: &mut (impl AsyncWrite + Unpin), reason: u8, error: Error) -> Result<(), Error> {
    send(stream, &[REFUSED, reason]).await?;
    stream.shutdown().await?;
    Err(error)
}

fn refusal(reason: u8) -> Error {
    match reason {
        WRONG_SECRET => Error::WrongSecret,
        NO_SECRET_THERE => Error::NoSecretThere,
        NO_SECRET_HERE => Error::NoSecretHere,
        NO_TLS_THERE => Error::NoTlsHere,
        NO_CERTIFICATE_THERE => Error::NoCertificateHere,
        _ => Error::Strange,
    }
}

async fn send(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

async fn read_nonce(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Nonce> {
    // This function also reads proofs.
    const { assert!(NONCE_BYTES == PROOF_BYTES) };
    let mut nonce = [0; NONCE_BYTES];
    stream.read_exact(&mut nonce).await?;
    Ok(nonce)
}

fn nonce() -> io::Result<Nonce> {
    let mut nonce = [0; NONCE_BYTES];
    SystemRandom::new()
        .fill(&mut nonce)
        .map_err(|_| io::Error::other("cannot get random bytes from the system"))?;
    Ok(nonce)
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex};

    use super::*;

    fn secret(text: &str) -> Option<ClusterSecret> {
        Some(ClusterSecret::new(text).unwrap())
    }

    async fn connect_pair(
        ours: Option<ClusterSecret>,
        theirs: Option<ClusterSecret>,
    ) -> [Result<(), Error>; 2] {
        let (mut left, mut right) = duplex(1024);
        let (dialled, accepted) = tokio::join!(
            dial(&mut left, Purpose::Data, ours.as_ref(), None),
            accept(&mut right, Purpose::Data, theirs.as_ref(), None)
        );
        [dialled, accepted]
    }

    #[tokio::test]
    async fn only_equal_secrets_pass_and_both_sides_learn_the_reason() {
        let a = || secret("0123456789abcdef");
        assert!(matches!(connect_pair(a(), a()).await, [Ok(()), Ok(())]));
        assert!(matches!(connect_pair(None, None).await, [Ok(()), Ok(())]));
        let other = secret("0123456789abcdeg");
        assert!(matches!(connect_pair(a(), other).await, [Err(Error::WrongSecret), Err(Error::WrongSecret)]));
        assert!(matches!(
            connect_pair(None, a()).await,
            [Err(Error::NoSecretHere), Err(Error::NoSecretThere)]
        ));
        assert!(matches!(
            connect_pair(a(), None).await,
            [Err(Error::NoSecretThere), Err(Error::NoSecretHere)]
        ));
        let (mut left, mut right) = duplex(1024);
        let a = a();
        let (dialled, accepted) = tokio::join!(
            dial(&mut left, Purpose::Data, a.as_ref(), None),
            accept(&mut right, Purpose::Control, a.as_ref(), None)
        );
        assert!(matches!((dialled, accepted), (Err(Error::Strange), Err(Error::Strange))));
    }

    #[tokio::test]
    async fn proofs_are_bound_to_one_connection() {
        let secret = secret("0123456789abcdef");
        let (mut left, mut right) = duplex(1024);
        let (dialled, accepted) = tokio::join!(
            dial(&mut left, Purpose::Control, secret.as_ref(), Some([1; 32])),
            accept(&mut right, Purpose::Control, secret.as_ref(), Some([2; 32]))
        );
        assert!(matches!((dialled, accepted), (Err(Error::WrongSecret), Err(Error::WrongSecret))));
    }

    #[tokio::test]
    async fn a_client_without_tls_or_a_certificate_learns_why_it_is_rejected() {
        let secret = secret("0123456789abcdef");
        let (mut left, mut right) = duplex(1024);
        let refusing = async {
            right.read_exact(&mut [0; OPENING.len()]).await.unwrap();
            refuse_plain(&mut right).await.unwrap();
        };
        let (dialled, ()) = tokio::join!(dial(&mut left, Purpose::Control, secret.as_ref(), None), refusing);
        assert!(matches!(dialled, Err(Error::NoTlsHere)));
        let (mut left, mut right) = duplex(1024);
        let refusing = async {
            right.read_exact(&mut [0; OPENING.len()]).await.unwrap();
            refuse_uncertified(&mut right).await
        };
        let (dialled, refused) =
            tokio::join!(dial(&mut left, Purpose::Control, secret.as_ref(), None), refusing);
        assert!(matches!(
            (dialled, refused),
            (Err(Error::NoCertificateHere), Err(Error::NoCertificateThere))
        ));
    }

    /// Forwards `count` bytes and returns a copy, like an eavesdropper.
    async fn overhear(from: &mut DuplexStream, to: &mut DuplexStream, count: usize) -> Vec<u8> {
        let mut bytes = vec![0; count];
        from.read_exact(&mut bytes).await.unwrap();
        to.write_all(&bytes).await.unwrap();
        bytes
    }

    #[tokio::test]
    async fn replayed_and_reflected_proofs_are_rejected() {
        let secret = secret("0123456789abcdef");
        let ((mut left, mut tap_left), (mut tap_right, mut right)) = (duplex(1024), duplex(1024));
        let listening = async {
            let opening = overhear(&mut tap_left, &mut tap_right, 42).await;
            overhear(&mut tap_right, &mut tap_left, 33).await;
            let proof = overhear(&mut tap_left, &mut tap_right, 32).await;
            overhear(&mut tap_right, &mut tap_left, 33).await;
            (opening, proof)
        };
        let (dialled, accepted, (opening, proof)) = tokio::join!(
            dial(&mut left, Purpose::Control, secret.as_ref(), None),
            accept(&mut right, Purpose::Control, secret.as_ref(), None),
            listening
        );
        assert!(dialled.is_ok() && accepted.is_ok());

        let (mut replays, mut right) = duplex(1024);
        let replaying = async {
            replays.write_all(&opening).await.unwrap();
            replays.read_exact(&mut [0; 33]).await.unwrap();
            replays.write_all(&proof).await.unwrap();
            let mut response = Vec::new();
            replays.read_to_end(&mut response).await.unwrap();
            response
        };
        let (accepted, response) =
            tokio::join!(accept(&mut right, Purpose::Control, secret.as_ref(), None), replaying);
        assert!(matches!(accepted, Err(Error::WrongSecret)));
        assert_eq!(response, [REFUSED, WRONG_SECRET]);

        // A proof that is reflected to its sender is rejected too.
        let (mut left, mut mirrors) = duplex(1024);
        let mirroring = async {
            let mut opening = [0; 42];
            mirrors.read_exact(&mut opening).await.unwrap();
            mirrors.write_all(&[&[CHALLENGE][..], &opening[10..]].concat()).await.unwrap();
            let mut proof = [0; 32];
            mirrors.read_exact(&mut proof).await.unwrap();
            mirrors.write_all(&[&[PROVEN][..], &proof].concat()).await.unwrap();
        };
        let (dialled, ()) = tokio::join!(dial(&mut left, Purpose::Control, secret.as_ref(), None), mirroring);
        assert!(matches!(dialled, Err(Error::WrongSecret)));
    }

    #[tokio::test]
    async fn silence_garbage_and_an_early_end_are_errors() {
        let secret = secret("0123456789abcdef");
        let (mut left, _right) = duplex(1024);
        let silent =
            with_timeout(Duration::from_millis(10), respond(&mut left, Purpose::Data, secret.as_ref(), None));
        assert!(matches!(silent.await, Err(Error::Silent)));
        let (mut left, mut right) = duplex(1024);
        left.write_all(b"GET / HTTP/1.1\r\n").await.unwrap();
        assert!(matches!(
            accept(&mut right, Purpose::Data, secret.as_ref(), None).await,
            Err(Error::Strange)
        ));
        let (mut left, mut right) = duplex(1024);
        left.write_all(&OPENING).await.unwrap();
        drop(left);
        assert!(matches!(
            accept(&mut right, Purpose::Data, secret.as_ref(), None).await,
            Err(Error::Broken(_))
        ));
    }
}
