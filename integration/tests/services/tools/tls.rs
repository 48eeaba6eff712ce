//! Tests clusters that use mutual TLS, with `curl` and `openssl` as independent clients.

use std::{
    fs,
    time::{Duration, Instant},
};

use thalweg::Client;
use thalweg_integration::{
    certificates::{TlsFiles, Validity},
    processes::Cluster,
    tls::{SECRET, TIMEOUT, TlsSetup, config_file, run, text, thalweg, wait_for_log},
};
use thalweg_rpc::{LEADER_PATH, tls::TLS_TIMEOUT};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_redirects_to_the_leader_over_https() {
    let setup = TlsSetup::new(&[]);
    let mut config = setup.config(1);
    config.members = 3;
    let cluster = Cluster::start(config).await.unwrap();
    let leader = cluster.leader(&[]).await.unwrap();
    let follower_url = format!("https://{}/v1/overview", cluster.member_address((leader + 1) % 3));
    let ca = setup.files.ca.display().to_string();
    let redirect = text(&run("curl", &["-sS", "-i", "--cacert", &ca, &follower_url]).await).to_lowercase();
    let location = format!("location: https://{}/", cluster.member_address(leader));
    assert!(redirect.contains("307") && redirect.contains(&location), "{redirect}");
    let response = text(&run("curl", &["-sS", "-L", "--cacert", &ca, &follower_url]).await);
    assert!(response.contains(r#""taskmanagers":1"#), "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rest_clients_need_the_ca_and_a_token_and_may_use_tls_1_2() {
    let setup = TlsSetup::new(&[("security.rest.loopback-login", "true")]);
    let cluster = Cluster::start(setup.config(2)).await.unwrap();
    let (url, ca) = (cluster.url("/v1/overview"), setup.files.ca.display().to_string());
    let config = config_file(setup.folder(), &setup.options);

    let unknown = run("curl", &["-sS", &url]).await;
    assert_eq!(unknown.status.code(), Some(60), "{}", text(&unknown));
    let plain = run("curl", &["-sS", &url.replace("https", "http")]).await;
    assert!(text(&plain).contains("this port speaks HTTPS"), "{}", text(&plain));
    let anonymous = run("curl", &["-sS", "--cacert", &ca, &url]).await;
    assert!(text(&anonymous).contains("no-token"), "{}", text(&anonymous));

    let address = format!("https://{}", cluster.address);
    let made = thalweg(&["token", "create", "--role", "submit", "-m", &address, "--config", &config]).await;
    assert!(made.status.success(), "{}", text(&made));
    let token = String::from_utf8_lossy(&made.stdout).trim().to_owned();
    let bearer = format!("authorization: Bearer {token}");
    for version in [&["--tls-max", "1.2"][..], &["--tlsv1.3"], &["--http2"]] {
        let arguments = [version, &["-sS", "--cacert", &ca, "-H", &bearer, &url]].concat();
        let response = run("curl", &arguments).await;
        assert!(text(&response).contains(r#""taskmanagers":2"#), "{version:?}: {}", text(&response));
    }

    // A client needs the address, the CA certificate and a token, but no certificate of its own.
    let ca = format!("security.ssl.ca={ca}");
    let sql = "SELECT SUM(v) + 1000 FROM (VALUES (1), (2), (3)) AS t (v)";
    // The client must also work if it cannot read the configured secret file.
    let no_secret = "security.cluster.secret-file=/of/another/user";
    let client = ["sql", "-m", &address, "-D", &ca, "-D", no_secret, "--token", &token, "-e", sql];
    let response = thalweg(&client).await;
    assert!(response.status.success() && text(&response).contains("1006"), "{}", text(&response));
    // An embedded session accepts no connections, so it needs no certificate.
    let alone = thalweg(&["sql", "-D", "security.ssl.enabled=true", "-D", &ca, "-e", sql]).await;
    assert!(alone.status.success() && text(&alone).contains("1006"), "{}", text(&alone));
    // The secret alone, without a certificate, does not authenticate a cluster process.
    let secret = format!("security.cluster.secret={SECRET}");
    let refused = thalweg(&["token", "list", "-m", &address, "-D", &ca, "-D", &secret]).await;
    assert!(text(&refused).contains("set `security.ssl.certificate`"), "{}", text(&refused));
    wait_for_log(&cluster, "the other side has shown none").await;
    let plain = thalweg(&["sql", "-m", &cluster.address, "--token", &token, "-e", "SHOW JOBS"]).await;
    assert!(text(&plain).contains("this port speaks HTTPS"), "{}", text(&plain));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_secret_internal_calls_require_a_certificate() {
    let setup = TlsSetup::new(&[("security.cluster.secret", "")]);
    let cluster = Cluster::start(setup.config(1)).await.unwrap();
    let TlsFiles { ca, certificate, key } = &setup.files;
    let [ca, certificate, key] = [ca, certificate, key].map(|path| path.display().to_string());
    let call =
        |path: &str| ["-sS", "--cacert", &ca].map(str::to_owned).into_iter().chain([cluster.url(path)]);
    let curl = async |arguments: Vec<String>| {
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        text(&run("curl", &arguments).await)
    };
    let certificate_args = ["--cert", &certificate, "--key", &key].map(str::to_owned);
    let rest = curl(call("/v1/overview").collect()).await;
    assert!(rest.contains(r#""taskmanagers":1"#), "{rest}");
    let refused = curl(call(LEADER_PATH).collect()).await;
    assert!(refused.contains("cluster-certificate"), "{refused}");
    let accepted = curl(call(LEADER_PATH).chain(certificate_args.clone()).collect()).await;
    assert!(!accepted.contains("cluster-certificate") && accepted.contains("quorum"), "{accepted}");

    // With `all`, REST clients need a certificate too.
    let all = TlsSetup::new(&[("security.ssl.client-authentication", "all")]);
    let cluster = Cluster::start(all.config(1)).await.unwrap();
    let ca = all.files.ca.display().to_string();
    let refused = run("curl", &["-sS", "--cacert", &ca, &cluster.url("/v1/overview")]).await;
    assert!(
        !refused.status.success() && text(&refused).contains("certificate required"),
        "{}",
        text(&refused)
    );
    let mut client = Client::remote(&cluster.address, cluster.client_options()).await.unwrap();
    assert_eq!(client.sql("SELECT 1").await.unwrap()[0].num_rows(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_handshakes_block_nothing_and_data_ports_require_mutual_tls() {
    let setup = TlsSetup::new(&[]);
    let cluster = Cluster::start(setup.config(1)).await.unwrap();
    let workers = cluster.get("/v1/taskmanagers").await.unwrap();
    let data_port = workers["taskmanagers"][0]["dataPort"].as_u64().unwrap();
    let data_address = format!("127.0.0.1:{data_port}");
    let mut silent = Vec::new();
    for address in [&cluster.address, &data_address] {
        for _ in 0..100 {
            silent.push(TcpStream::connect(address).await.unwrap());
        }
    }
    // Every second connection stalls partway through the handshake.
    for stream in silent.iter_mut().step_by(2) {
        stream.write_all(b"\x16\x03\x01").await.unwrap();
    }
    let start = Instant::now();
    cluster.get("/v1/overview").await.unwrap();
    assert!(start.elapsed() < TLS_TIMEOUT / 2, "{:?}", start.elapsed());
    for (number, mut stream) in silent.into_iter().enumerate() {
        let read = timeout(TLS_TIMEOUT * 2, stream.read_to_end(&mut Vec::new())).await;
        assert!(read.is_ok(), "connection {number} is still open");
    }
    assert!(start.elapsed() >= TLS_TIMEOUT / 2, "they were closed at once: {:?}", start.elapsed());

    let ca = setup.files.ca.display().to_string();
    let verify = ["s_client", "-brief", "-verify_return_error", "-CAfile", &ca, "-connect"];
    let control_port = run("openssl", &[&verify[..], &[&cluster.address]].concat()).await;
    assert!(text(&control_port).contains("Verification: OK"), "{}", text(&control_port));
    // In TLS 1.3, a client learns of a rejected certificate only after the handshake. `-ign_eof` makes it
    // wait for the alert.
    let without = run("openssl", &[&verify[..], &[&data_address, "-ign_eof"]].concat()).await;
    assert!(text(&without).contains("certificate required"), "{}", text(&without));
    let TlsFiles { certificate, key, .. } = &setup.files;
    let (certificate, key) = (certificate.display().to_string(), key.display().to_string());
    let shown = [&verify[..], &[&data_address, "-ign_eof", "-cert", &certificate, "-key", &key]].concat();
    let with = run("openssl", &shown).await;
    assert!(text(&with).contains("TLSv1.3") && !text(&with).contains("alert"), "{}", text(&with));
    let old = run("openssl", &[&shown[..], &["-tls1_2"]].concat()).await;
    assert!(!old.status.success() && text(&old).contains("protocol version"), "{}", text(&old));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_reloaded_without_a_restart() {
    let setup = TlsSetup::new(&[]);
    let cluster = Cluster::start(setup.config(1)).await.unwrap();
    let shown = async || {
        let client = run("openssl", &["s_client", "-showcerts", "-connect", &cluster.address]).await;
        let text = text(&client);
        let certificate = text.split("-----").nth(2).map(str::trim).unwrap_or_default();
        fs::read_to_string(&setup.files.certificate).unwrap().contains(certificate) && !certificate.is_empty()
    };
    assert!(shown().await);
    setup.authority.issue(&setup.folder().join("cluster"), Validity::Valid).unwrap();
    let start = Instant::now();
    while !shown().await {
        assert!(start.elapsed() < TIMEOUT, "the old certificate is still served\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    // The existing worker stays registered, and a new one can join.
    cluster.add_worker("127.0.0.1").unwrap();
    cluster.wait_for_workers(2).await.unwrap();
}
