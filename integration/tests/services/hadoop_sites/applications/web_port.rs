//! Either port of the ResourceManager is enough. `queues` has two more sites whose web port does not submit.

use std::{fs, io::Read as _, net::TcpListener, sync::Arc, thread};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::{ServerConfig, ServerConnection, StreamOwned, pki_types::PrivatePkcs8KeyDer};
use serde_json::Value;
use thalweg_integration::{expect::assert_contains, yarn::Yarn};

use super::{assert_kills, assert_runs_as, closed_port, without_spnego};
use crate::yarn::gateway;

#[tokio::test]
async fn kerberos_without_spnego() {
    let gateway = gateway(without_spnego());
    let by_rest = gateway.yarn.send("POST", "/apps/new-application", &Value::Null).await.unwrap_err();
    assert_contains(&format!("{by_rest:#}"), &["default static user"]);
    assert_runs_as(&gateway, "alice", &[]).await;
    assert_kills(&gateway, &[]).await;

    let (_socket, no_rpc) = closed_port("address");
    let error = gateway.fail(&["yarn-session", "-d", &no_rpc]).await.unwrap();
    assert_contains(&error, &["by RPC", "Connection refused", "by REST", "`yarn.resourcemanager.address`"]);
}

#[tokio::test]
async fn the_web_port_is_closed() {
    let (gateway, (_socket, no_rest)) = (gateway(Yarn::shared()), closed_port("webapp.address"));
    assert_runs_as(&gateway, "alice", &[&no_rest]).await;
    let listed = gateway.succeed(&["yarn-session", "-q", &no_rest]).await.unwrap().stdout;
    assert_contains(&listed, &["127.0.0.2:", "root.default ", "root.tiny "]);
}

#[tokio::test]
async fn the_client_port_is_closed() {
    let (_socket, no_rpc) = closed_port("address");
    let options = [&no_rpc, "-Dyarn.tags=rest", "-Dyarn.application.priority=3", "-Dyarn.appmaster.slots=0"];
    for yarn in [Yarn::shared(), Yarn::secure()] {
        let gateway = gateway(yarn);
        let report = assert_runs_as(&gateway, "alice", &options).await.report().await.unwrap();
        assert!(report["priority"] == 3 && report["applicationTags"] == "rest", "{report}");
        assert_kills(&gateway, &[&no_rpc]).await;
    }
}

#[tokio::test]
async fn the_certificate_has_no_subject_alternative_name() {
    let mut gateway = gateway(Yarn::shared());
    let (address, ca) = serve_common_name_only();
    fs::write(gateway.home().join("ca.pem"), ca).unwrap();
    gateway.environment.insert("SSL_CERT_FILE".into(), "ca.pem".into());
    let https = format!("-Dflink.yarn.resourcemanager.webapp.https.address={address}");
    let query = ["yarn-session", "-q", "-Dflink.yarn.http.policy=HTTPS_ONLY", &https];
    gateway.succeed(&query).await.unwrap();

    let (_socket, no_rpc) = closed_port("address");
    let error =
        gateway.fail(&[&query[..], &[&no_rpc, "-Dyarn.client.retry-timeout=0s"]].concat()).await.unwrap();
    assert_contains(&error, &["has no subject alternative name", "ask the administrator"]);
    assert!(!error.contains("SSL_CERT_FILE"), "{error}");
}

/// Starts TLS handshakes with a certificate that has only a common name. Returns the address and the CA.
fn serve_common_name_only() -> (String, String) {
    let named = |name: &str| {
        let mut params = CertificateParams::new([]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params
    };
    let mut authority = named("authority");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate = named("localhost").signed_by(&key, &authority).unwrap();
    let config = ServerConfig::builder_with_provider(thalweg_net::tls::provider().into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivatePkcs8KeyDer::from(key.serialize_der()).into(),
        );
    let (config, listener) = (Arc::new(config.unwrap()), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = format!("localhost:{}", listener.local_addr().unwrap().port());
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let _refused =
                StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream).read(&mut [0]);
        }
    });
    (address, authority.pem())
}
