//! Tests clusters that use mutual TLS: leader failover, errors for bad certificates, encryption on the wire
//! and certificate reloading. `curl` and `openssl` serve as independent clients.

use std::{
    fs,
    path::Path,
    process::{Output, Stdio},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use tempfile::TempDir;
use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    certificates::{Authority, TlsFiles, Validity},
    node::Node,
    processes::{Cluster, ClusterConfig},
    quorum_drill::{self, Fault, QuorumDrill},
};
use thalweg_rpc::{LEADER_PATH, tls::TLS_TIMEOUT};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    process::Command,
    time::timeout,
};

const SECRET: &str = "known to all processes of it";
const TIMEOUT: Duration = Duration::from_secs(30);

/// The certificates and options of a cluster whose processes require both a secret and a client certificate.
struct TlsSetup {
    authority: Authority,
    files: TlsFiles,
    options: Options,
    folder: TempDir,
}

impl TlsSetup {
    fn new(more: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::new().unwrap();
        let files = authority.issue(&folder.path().join("cluster"), Validity::Valid).unwrap();
        let security =
            [("security.cluster.secret", SECRET), ("security.ssl.client-authentication", "cluster")];
        let security: Options = security.iter().chain(more).copied().collect();
        let options = files.options().overridden_by(&security);
        Self { authority, files, options, folder }
    }

    fn config(&self, workers: usize) -> ClusterConfig {
        let mut config = ClusterConfig::new(binary(), workers, 2);
        config.options = self.options.clone();
        config
    }

    fn folder(&self) -> &Path {
        self.folder.path()
    }
}

/// Writes `options` to a config file in `folder` and returns its path.
fn config_file(folder: &Path, options: &Options) -> String {
    fs::create_dir_all(folder).unwrap();
    let path = folder.join("config.yaml");
    let text: String =
        options.0.iter().map(|(name, value)| format!("{name}: {}\n", serde_json::json!(value))).collect();
    fs::write(&path, text).unwrap();
    path.display().to_string()
}

async fn run(program: &str, arguments: &[&str]) -> Output {
    let running = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    timeout(TIMEOUT, running).await.expect("the command should exit").unwrap()
}

async fn thalweg(arguments: &[&str]) -> Output {
    let binary = binary();
    let prefix = binary.prefix.iter().map(String::as_str);
    let arguments: Vec<&str> = prefix.chain(arguments.iter().copied()).collect();
    run(&binary.path.display().to_string(), &arguments).await
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Waits until the tail of the JobManager's log contains `expected`.
async fn wait_for_log(cluster: &Cluster, expected: &str) {
    let start = Instant::now();
    while !cluster.with_job_manager(Node::log_tail).contains(expected) {
        assert!(start.elapsed() < TIMEOUT, "no line with `{expected}`:\n{}", cluster.logs());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streaming_job_survives_a_leader_failover_with_tls() {
    let setup = TlsSetup::new(&[]);
    let drill = QuorumDrill {
        rows: 1_500_000.into(),
        jobs: 1,
        faults: 1,
        kinds: vec![Fault::KillLeader],
        seed: rand::random(),
    };
    eprintln!("seed {}", drill.seed);
    let mut config = setup.config(quorum_drill::WORKERS);
    config.slots = quorum_drill::SLOTS;
    quorum_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
}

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
async fn workers_without_a_good_certificate_are_refused_and_both_sides_say_why() {
    let setup = TlsSetup::new(&[]);
    let cluster = Cluster::start(setup.config(1)).await.unwrap();
    let issue = |authority: &Authority, name: &str, validity| {
        authority.issue(&setup.folder().join(name), validity).unwrap()
    };
    let other = issue(&Authority::new().unwrap(), "other", Validity::Valid);
    let expired = issue(&setup.authority, "expired", Validity::Expired);
    // The worker with the foreign certificate trusts our CA, so only the JobManager rejects the handshake.
    let other = TlsFiles { ca: setup.files.ca.clone(), ..other };
    let none: Options = [("security.ssl.certificate", ""), ("security.ssl.key", "")].into_iter().collect();
    let off: Options = [("security.ssl.enabled", "false")].into_iter().collect();
    for (name, options, worker_error, job_manager_error) in [
        ("none", none, "set `security.ssl.certificate` to a PEM file", None),
        ("off", off, "the other side speaks TLS", Some("does not speak TLS")),
        (
            "other",
            other.options(),
            "is not signed by a CA in `security.ssl.ca` there",
            Some("`security.ssl.ca` here"),
        ),
        (
            "expired",
            expired.options(),
            "the certificate of this process has expired",
            Some("its certificate has expired"),
        ),
    ] {
        let config = config_file(
            &setup.folder().join(format!("{name}-worker")),
            &setup.options.overridden_by(&options),
        );
        let binary = binary();
        let mut worker = Command::new(&binary.path);
        worker.args(&binary.prefix).args(["worker", "-m", &cluster.address, "--config", &config]);
        let mut worker =
            worker.stderr(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        let mut worker_log = String::new();
        let mut stderr = worker.stderr.take().unwrap();
        let reading = async {
            while !worker_log.contains(worker_error) {
                let mut bytes = vec![0; 4096];
                let read = stderr.read(&mut bytes).await.unwrap();
                if read == 0 {
                    break;
                }
                worker_log.push_str(&String::from_utf8_lossy(&bytes[..read]));
            }
        };
        let _ = timeout(TIMEOUT, reading).await;
        assert!(worker_log.contains(worker_error), "{name}: {worker_log}");
        if let Some(job_manager_error) = job_manager_error {
            wait_for_log(&cluster, job_manager_error).await;
        }
        worker.kill().await.unwrap();
    }
    cluster.wait_for_workers(1).await.unwrap();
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

/// Starts a TCP proxy that records the traffic in both directions. Returns its address and the recording.
async fn wiretap(to: String) -> (String, Arc<Mutex<Vec<u8>>>) {
    let captured = Arc::new(Mutex::new(Vec::new()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let recording = Arc::clone(&captured);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&to).await.unwrap();
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = server.into_split();
            tokio::spawn(forward(from_client, to_server, Arc::clone(&recording)));
            tokio::spawn(forward(from_server, to_client, Arc::clone(&recording)));
        }
    });
    (address, captured)
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    recording: Arc<Mutex<Vec<u8>>>,
) {
    let mut bytes = vec![0; 64 << 10];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        recording.lock().unwrap().extend_from_slice(&bytes[..read]);
        if to.write_all(&bytes[..read]).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_and_rows_are_encrypted_on_the_wire() {
    for with_tls in [true, false] {
        let setup = TlsSetup::new(&[("security.ssl.enabled", if with_tls { "true" } else { "false" })]);
        let cluster = Cluster::start(setup.config(1)).await.unwrap();
        let (address, captured) = wiretap(cluster.address.clone()).await;
        let config = config_file(setup.folder(), &setup.options);
        let sql = "SELECT CONCAT('row ', v) FROM (VALUES ('visible')) AS spoken_name (v)";
        let response = thalweg(&["sql", "-m", &address, "--config", &config, "-e", sql]).await;
        assert!(text(&response).contains("row visible"), "{}", text(&response));
        let captured = captured.lock().unwrap().clone();
        assert!(captured.len() > 1000, "{} bytes were captured", captured.len());
        for words in ["spoken_name", "row visible", "HTTP/1.1"] {
            let is_visible = captured.windows(words.len()).any(|window| window == words.as_bytes());
            // The run without TLS proves that the proxy would see these strings.
            assert_eq!(is_visible, !with_tls, "`{words}`, TLS: {with_tls}");
        }
    }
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
