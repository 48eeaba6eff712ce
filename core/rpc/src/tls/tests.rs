use std::{fs, net::SocketAddr, os::unix::fs::PermissionsExt as _, path::Path};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use crate::{
    handshake,
    network::Stream,
    secret::ClusterSecret,
    security::{self, Accepted, DataStream, Security},
};

use super::*;

struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new([]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap() }
    }

    /// Writes a certificate for `names`, its key and the CA certificate.
    fn issue(&self, dir: &Path, names: &[&str]) {
        let names: Vec<String> = names.iter().copied().map(str::to_owned).collect();
        let key = KeyPair::generate().unwrap();
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &self.issuer).unwrap();
        fs::write(dir.join("ca.pem"), self.issuer.pem()).unwrap();
        fs::write(dir.join("certificate.pem"), certificate.pem()).unwrap();
        let path = dir.join("key.pem");
        fs::write(&path, key.serialize_pem()).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    }
}

/// Returns options that enable TLS with the files in the given directory.
fn options(dir: &Path, more: &[(&str, &str)]) -> Options {
    let file = |name: &str| dir.join(name).display().to_string();
    let (ca, certificate, key) = (file("ca.pem"), file("certificate.pem"), file("key.pem"));
    let files = [
        ("security.ssl.enabled", "true"),
        ("security.ssl.ca", &ca),
        ("security.ssl.certificate", &certificate),
        ("security.ssl.key", &key),
    ];
    files.into_iter().chain(more.iter().copied()).collect()
}

fn process(authority: &Authority, names: &[&str], more: &[(&str, &str)]) -> (TempDir, Security) {
    let dir = tempfile::tempdir().unwrap();
    authority.issue(dir.path(), names);
    let security = security(dir.path(), more);
    (dir, security)
}

fn security(dir: &Path, more: &[(&str, &str)]) -> Security {
    Security::from_options(&options(dir, more)).unwrap()
}

/// Connects to a control port. Returns the client's outcome and the server's.
async fn connect_pair(client: &Security, server: &Security, host: &str) -> [Result<Accepted, String>; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let dialling = async {
        let mut stream = client.connect(&format!("{host}:{port}")).await?;
        // The client learns that its certificate was rejected only on its first read.
        stream.write_all(b"GET").await.map_err(security::Error::Connect)?;
        let read = stream.read_u8().await.map_err(|error| {
            TlsFailure::in_chain(&error).map_or(security::Error::Connect(error), security::Error::Tls)
        });
        read.map(|_| Accepted { stream, is_certified: false, binding: None })
    };
    let accepting = async {
        let (stream, _) = listener.accept().await.unwrap();
        let mut accepted = server.accept(Box::new(stream)).await?;
        accepted.stream.write_all(b"!").await.map_err(TlsFailure::Broken)?;
        accepted.stream.flush().await.map_err(TlsFailure::Broken)?;
        Ok(accepted)
    };
    let (dialled, accepted): (Result<_, security::Error>, Result<_, TlsFailure>) =
        tokio::join!(dialling, accepting);
    [dialled.map_err(|error| error.to_string()), accepted.map_err(|error| error.to_string())]
}

fn message(outcome: &Result<Accepted, String>) -> &str {
    outcome.as_ref().err().map_or("opened", String::as_str)
}

#[tokio::test]
async fn a_certificate_needs_a_trusted_ca_and_a_matching_name() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let (_a, a) = process(&ours, &["127.0.0.1"], &[]);
    let (_b, b) = process(&ours, &["localhost"], &[]);
    let (_c, stranger) = process(&theirs, &["127.0.0.1"], &[]);
    assert!(
        matches!(&connect_pair(&a, &a, "127.0.0.1").await, [Ok(_), Ok(accepted)] if !accepted.is_certified)
    );
    assert_eq!(message(&connect_pair(&a, &b, "localhost").await[0]), "opened");
    let [dialled, accepted] = connect_pair(&a, &b, "127.0.0.1").await;
    assert!(message(&dialled).contains("names another host"), "{}", message(&dialled));
    assert!(message(&accepted).contains("it refuses the certificate"), "{}", message(&accepted));
    let (_d, any_hostname) = process(&ours, &["nobody"], &[("security.ssl.verify-hostname", "false")]);
    assert_eq!(message(&connect_pair(&any_hostname, &b, "127.0.0.1").await[0]), "opened");
    let [dialled, accepted] = connect_pair(&a, &stranger, "127.0.0.1").await;
    assert!(message(&dialled).contains("`security.ssl.ca` here"), "{}", message(&dialled));
    assert!(message(&accepted).contains("`security.ssl.ca` there"), "{}", message(&accepted));
    let [dialled, _] = connect_pair(&any_hostname, &stranger, "127.0.0.1").await;
    assert!(message(&dialled).contains("`security.ssl.ca` here"), "{}", message(&dialled));
}

#[tokio::test]
async fn client_certificates_are_checked_as_configured() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let cluster = [("security.ssl.client-authentication", "cluster")];
    let all = [("security.ssl.client-authentication", "all")];
    let dir = tempfile::tempdir().unwrap();
    ours.issue(dir.path(), &["127.0.0.1"]);
    let (asks_processes, asks_all) = (security(dir.path(), &cluster), security(dir.path(), &all));
    let anonymous = [("security.ssl.certificate", ""), ("security.ssl.key", "")];
    let anonymous = security(dir.path(), &anonymous);
    let outcome = connect_pair(&asks_all, &asks_processes, "127.0.0.1").await;
    assert!(matches!(&outcome, [Ok(_), Ok(accepted)] if accepted.is_certified), "{}", message(&outcome[0]));
    let outcome = connect_pair(&anonymous, &asks_processes, "127.0.0.1").await;
    assert!(matches!(&outcome, [Ok(_), Ok(accepted)] if !accepted.is_certified), "{}", message(&outcome[0]));
    let [dialled, accepted] = connect_pair(&anonymous, &asks_all, "127.0.0.1").await;
    assert!(message(&dialled).contains("it asks for a certificate"), "{}", message(&dialled));
    assert!(message(&accepted).contains("it has shown no certificate"), "{}", message(&accepted));
    // A client that trusts our CA but has a certificate from another.
    let other = tempfile::tempdir().unwrap();
    theirs.issue(other.path(), &["127.0.0.1"]);
    fs::write(other.path().join("ca.pem"), ours.issuer.pem()).unwrap();
    let [dialled, accepted] = connect_pair(&security(other.path(), &[]), &asks_processes, "127.0.0.1").await;
    assert!(message(&accepted).contains("`security.ssl.ca` here"), "{}", message(&accepted));
    assert!(dialled.is_err());
    assert!(anonymous.check_serves().is_err() && asks_all.check_serves().is_ok());
}

#[tokio::test]
async fn a_tls_mismatch_is_reported_on_both_sides() {
    let (_a, tls) = process(&Authority::new(), &["127.0.0.1"], &[]);
    let secret = Some(ClusterSecret::new("0123456789abcdef").unwrap());
    let plain = Security { secret: secret.clone(), ..Security::default() };
    let [dialled, accepted] = connect_pair(&plain, &tls, "127.0.0.1").await;
    assert!(message(&dialled).contains("speaks TLS and this one does not"), "{}", message(&dialled));
    assert!(message(&accepted).contains("does not speak TLS"), "{}", message(&accepted));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let asking = async {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /v1/overview HTTP/1.1\r\nhost: here\r\n\r\n").await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let accepting = async { tls.accept(Box::new(listener.accept().await.unwrap().0)).await };
    let (answer, accepted) = tokio::join!(asking, accepting);
    assert!(answer.starts_with("HTTP/1.1 400 ") && answer.contains("speaks HTTPS"), "{answer}");
    assert!(matches!(accepted, Err(TlsFailure::Plain)));
}

async fn connect_data_pair(client: &Security, server: &Security) -> [Result<DataStream, security::Error>; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address: SocketAddr = listener.local_addr().unwrap();
    let accepting = async { server.accept_data(listener.accept().await.unwrap().0).await };
    let address = address.to_string();
    let (dialled, accepted) = tokio::join!(client.connect_data(&address), accepting);
    [dialled, accepted]
}

#[tokio::test]
async fn data_ports_enforce_the_same_rules() {
    let ours = Authority::new();
    let more =
        [("security.ssl.client-authentication", "cluster"), ("security.cluster.secret", "0123456789abcdef")];
    let (dir, with_secret) = process(&ours, &["127.0.0.1"], &more);
    assert!(matches!(
        connect_data_pair(&with_secret, &with_secret).await,
        [Ok(DataStream::Tls(_)), Ok(DataStream::Tls(_))]
    ));
    let anonymous = [more[1], ("security.ssl.certificate", ""), ("security.ssl.key", "")];
    let [dialled, accepted] = connect_data_pair(&security(dir.path(), &anonymous), &with_secret).await;
    assert!(dialled.is_err() && matches!(accepted, Err(security::Error::Tls(TlsFailure::Tls(_)))));
    let other = [more[0], ("security.cluster.secret", "another than that one")];
    let [dialled, accepted] = connect_data_pair(&security(dir.path(), &other), &with_secret).await;
    let wrong = |outcome| matches!(outcome, Err(security::Error::Handshake(handshake::Error::WrongSecret)));
    assert!(wrong(dialled) && wrong(accepted));
    let plain = Security { secret: with_secret.secret.clone(), ..Security::default() };
    let [dialled, accepted] = connect_data_pair(&plain, &with_secret).await;
    assert!(matches!(dialled, Err(security::Error::Handshake(handshake::Error::NoTlsHere))));
    assert!(matches!(accepted, Err(security::Error::Tls(TlsFailure::Plain))));
}

#[tokio::test]
async fn proofs_of_the_secret_cannot_be_carried_from_one_connection_to_another() {
    let more = [("security.cluster.secret", "0123456789abcdef")];
    let (_folder, with_secret) = process(&Authority::new(), &["127.0.0.1"], &more);
    let ([outer, inner], tls) = (
        [TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap()],
        with_secret.clone().without_secret(),
    );
    let (outer_address, inner_address) =
        (outer.local_addr().unwrap().to_string(), inner.local_addr().unwrap().to_string());
    // A man in the middle with a valid certificate but without the secret.
    let carrying = async {
        let mut from: Box<dyn Stream> =
            tls.accept(Box::new(outer.accept().await.unwrap().0)).await.unwrap().stream;
        let mut to = tls.connect(&inner_address).await.unwrap();
        let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
    };
    let accepting = async {
        let Accepted { mut stream, binding, .. } =
            with_secret.accept(Box::new(inner.accept().await.unwrap().0)).await.unwrap();
        handshake::accept(&mut stream, handshake::Purpose::Control, with_secret.secret.as_ref(), binding)
            .await
    };
    let (dialled, accepted, ()) = tokio::join!(with_secret.connect(&outer_address), accepting, carrying);
    assert!(matches!(accepted, Err(handshake::Error::WrongSecret)), "{accepted:?}");
    assert!(matches!(dialled, Err(security::Error::Handshake(handshake::Error::WrongSecret))));
}

#[tokio::test]
async fn files_that_have_changed_are_read_again_and_broken_ones_change_nothing() {
    let authority = Authority::new();
    let (dir, security) = process(&authority, &["127.0.0.1"], &[]);
    let tls = security.tls.unwrap();
    let reload_if_changed = || {
        let mut current = tls.0.current.lock().unwrap();
        current.reload_if_changed(&tls.0.settings);
        Arc::clone(&current.configs.client)
    };
    let before = reload_if_changed();
    authority.issue(dir.path(), &["127.0.0.1"]);
    // The certificate has been replaced, but the key is not written yet.
    let path = dir.path().join("key.pem");
    let key = fs::read(&path).unwrap();
    fs::write(&path, "not yet").unwrap();
    assert!(Arc::ptr_eq(&before, &reload_if_changed()));
    fs::write(&path, key).unwrap();
    let after = reload_if_changed();
    assert!(!Arc::ptr_eq(&before, &after));
    assert!(Arc::ptr_eq(&after, &reload_if_changed()));
    assert!(Arc::ptr_eq(&after, &tls.configs().client));
}

#[test]
fn invalid_tls_options_are_explained() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new();
    authority.issue(dir.path(), &["127.0.0.1"]);
    let why = |more: &[(&str, &str)]| {
        let made = Tls::from_options(&options(dir.path(), more));
        made.map(drop).map_err(|error| chain(&error)).err().unwrap_or_default()
    };
    assert_eq!(why(&[]), "");
    assert!(Tls::from_options(&Options::default()).unwrap().is_none());
    assert!(why(&[("security.ssl.ca", "")]).contains("set `security.ssl.ca`"));
    assert!(why(&[("security.ssl.key", "")]).contains("set `security.ssl.key`"));
    assert!(why(&[("security.ssl.certificate", "")]).contains("set `security.ssl.certificate`"));
    assert!(why(&[("security.ssl.ca", "/nowhere")]).contains("cannot read `/nowhere`"));
    let key = dir.path().join("key.pem").display().to_string();
    assert!(why(&[("security.ssl.certificate", &key)]).contains("no certificate in PEM"));
    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    assert!(why(&[]).contains("chmod 600"));
    fs::write(&key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
    assert!(why(&[]).contains("cannot be used with the key"), "{}", why(&[]));
}
