//! Takes credentials from each source, and lets them be wrong or expire.
//!
//! The metadata services here are mocks on loopback. The commands' proxy keeps any other host out of reach.

use std::{collections::BTreeMap, fs, future::ready, process::Command, sync::Arc};

use chrono::{TimeDelta, Utc};
use parking_lot::Mutex;
use serde_json::json;
use thalweg_graph::{FailureKind, Options};
use thalweg_integration::{
    expect::assert_contains,
    object_stores::{Fault, GCS_TOKEN, Minio, Proxy, Request, Server, Store, azurite, error, gcs, ok},
    wait,
};

use super::{DEAD_PROXY, csv, open_bucket, outcome, round_trip, sql_command, with};

const ROLE: &str = "arn:aws:iam::1:role/etl";

fn six() -> Result<String, String> {
    Ok("6".to_owned())
}

fn only_endpoint(store: &Store, options: &Options) -> Options {
    Options::from_iter([(store.endpoint_option, &options.0[store.endpoint_option])])
}

/// Returns a command that writes to the store and reads from it, and has no credentials but those in `more`.
fn without_credentials(store: &Store, folder: &str, more: &[(&str, &str)]) -> Command {
    sql_command(&with(&only_endpoint(store, &store.options), more), &round_trip(&store.url(folder)))
}

fn access_key(request: &Request) -> String {
    let authorization = request.header("authorization").unwrap_or_default();
    authorization.split(['=', '/']).nth(1).unwrap_or_default().to_owned()
}

/// Starts a mock that answers each request with `answer`, and returns the requests that it gets.
fn mock(
    answer: impl Fn(&Request) -> String + Clone + Send + Sync + 'static,
) -> (Server, Arc<Mutex<Vec<Request>>>) {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let record = Arc::clone(&seen);
    let server = Server::start(move |request| {
        record.lock().push(request.clone());
        ready(ok(answer(&request)))
    });
    (server, seen)
}

#[test]
fn s3_takes_keys_from_the_environment_a_profile_and_a_hadoop_site() {
    let (store, home) = (&Minio::shared().store, tempfile::tempdir().unwrap());
    let command = || without_credentials(store, "sources", &[]);
    let variables = [("AWS_ACCESS_KEY_ID", "alice"), ("AWS_SECRET_ACCESS_KEY", "alice-secret")];
    assert_eq!(outcome(command().envs(variables)), six());

    fs::create_dir(home.path().join(".aws")).unwrap();
    let keys = "[alice]\naws_access_key_id = alice\naws_secret_access_key = alice-secret\n";
    fs::write(home.path().join(".aws/credentials"), keys).unwrap();
    fs::write(
        home.path().join(".aws/config"),
        format!("[profile etl]\nrole_arn = {ROLE}\nsource_profile = alice\n"),
    )
    .unwrap();
    for profile in ["alice", "etl"] {
        let variables = [("AWS_PROFILE", profile), ("AWS_ENDPOINT_URL_STS", store.endpoint())];
        assert_eq!(outcome(command().env("HOME", home.path()).envs(variables)), six());
    }

    let properties = [
        ("endpoint", DEAD_PROXY),
        ("access.key", "bob"),
        ("secret.key", "bob-secret"),
        ("session.token", "of-bob"),
        ("bucket.lake.endpoint", store.endpoint()),
        ("bucket.lake.access.key", "alice"),
        ("bucket.lake.secret.key", "alice-secret"),
    ];
    let properties = properties
        .map(|(key, value)| format!("<property><name>fs.s3a.{key}</name><value>{value}</value></property>"));
    fs::write(
        home.path().join("core-site.xml"),
        format!("<configuration>{}</configuration>", properties.concat()),
    )
    .unwrap();
    let mut command = sql_command(&Options::default(), &round_trip("s3a://lake/sources"));
    assert_eq!(outcome(command.env("HADOOP_CONF_DIR", home.path())), six());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_and_missing_credentials_are_named() {
    let (s3, azure, key_file) =
        (&Minio::shared().store, azurite().await, tempfile::NamedTempFile::new().unwrap());
    let key = fs::read_to_string(&gcs().options.0["gs.auth.service.account.json.keyfile"]).unwrap();
    fs::write(&key_file, key.replace("alice@", "bob@")).unwrap();
    for (store, name, value, expected) in [
        (
            s3,
            "s3.secret-key",
            "wrong-secret",
            "rejects the credentials from `s3.access-key` and `s3.secret-key`",
        ),
        (s3, "s3.access-key", "bob", "InvalidAccessKeyId"),
        (s3, "s3.aws.credentials.provider", "anonymous", "an anonymous user may not"),
        (
            gcs(),
            "gs.auth.service.account.json.keyfile",
            key_file.path().to_str().unwrap(),
            "rejects the credentials from `gs.",
        ),
        (gcs(), "gs.auth.type", "UNAUTHENTICATED", "an anonymous user may not"),
        (
            azure,
            "fs.azure.account.key.alice.dfs.test",
            "d3Jvbmc=",
            "credentials from `fs.azure.account.key.alice",
        ),
        (azure, "fs.azure.account.auth.type", "Anonymous", "an anonymous user may not"),
    ] {
        let mut command =
            sql_command(&with(&store.options, &[(name, value)]), &round_trip(&store.url("wrong")));
        assert_contains(&outcome(&mut command).unwrap_err(), &[&store.url("wrong"), expected]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_metadata_service_is_asked_only_where_an_option_says_so() {
    let expiry = Utc::now() + TimeDelta::hours(1);
    let (service, seen) = mock(move |request| {
        match request.uri.path() {
        "/latest/api/token" | "/latest/meta-data/iam/security-credentials/" => "etl".to_owned(),
        _ => json!({
            "AccessKeyId": "alice", "SecretAccessKey": "alice-secret", "Token": "", "Expiration": expiry.to_rfc3339(),
            "access_token": GCS_TOKEN, "expires_in": 3600, "expires_on": expiry.timestamp().to_string(),
        })
        .to_string(),
    }
    });
    let host = service.url.trim_start_matches("http://");
    let command = |store, more: &[(&str, &str)]| {
        let more = [more, &[("fs.azure.account.oauth2.msi.endpoint", &service.url)]].concat();
        let mut command = without_credentials(store, "metadata", &more);
        command.envs([("AWS_EC2_METADATA_SERVICE_ENDPOINT", &service.url[..]), ("GCE_METADATA_HOST", host)]);
        command.env("GCE_METADATA_IP", host);
        command
    };
    let (s3, azure) = (&Minio::shared().store, azurite().await);
    for store in [s3, gcs(), azure] {
        assert_contains(
            &outcome(&mut command(store, &[])).unwrap_err(),
            &[&format!("no credentials for `{}`", store.root)],
        );
    }
    assert_eq!(seen.lock().len(), 0);

    assert_eq!(outcome(&mut command(s3, &[("s3.aws.credentials.provider", "metadata-service")])), six());
    assert_eq!(outcome(&mut command(gcs(), &[("gs.auth.type", "COMPUTE_ENGINE")])), six());
    let proxy = Proxy::start(azure, |_| Fault::Refuse(403, "AuthorizationPermissionMismatch"));
    let of_identity = [
        ("fs.azure.endpoint", &proxy.options.0["fs.azure.endpoint"][..]),
        ("fs.azure.account.auth.type", "OAuth"),
        ("fs.azure.account.oauth.provider.type", "org.apache.hadoop.fs.azurebfs.oauth2.MsiTokenProvider"),
    ];
    assert_contains(&outcome(&mut command(azure, &of_identity)).unwrap_err(), &["may not"]);
    assert_eq!(proxy.seen()[0].header("authorization").unwrap(), format!("Bearer {GCS_TOKEN}"));
}

/// Azurite takes tokens only over TLS, so the test ends at the request that carries the token.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn azure_gets_a_token_for_an_application_or_sends_a_sas() {
    let (store, token_file) = (azurite().await, tempfile::NamedTempFile::new().unwrap());
    fs::write(&token_file, "of-the-pod").unwrap();
    let (authority, asked) = mock(|_| json!({ "access_token": "issued", "expires_in": 3600 }).to_string());
    let proxy = Proxy::start(store, |_| Fault::Refuse(403, "AuthorizationPermissionMismatch"));
    let command = |more: &[(&str, &str)]| {
        sql_command(&with(&only_endpoint(store, &proxy.options), more), &round_trip(&store.url("tokens")))
    };
    let check = |command: &mut Command, sent: &str| {
        assert_contains(&outcome(command).unwrap_err(), &["may not"]);
        let request = asked.lock().pop().unwrap();
        assert_eq!(request.uri.path(), "/tenant/oauth2/v2.0/token");
        assert_contains(str::from_utf8(&request.body).unwrap(), &["client_id=app", sent]);
        assert_eq!(proxy.seen().last().unwrap().header("authorization"), Some("Bearer issued"));
    };
    let of_application = [
        ("fs.azure.account.auth.type", "OAuth"),
        (
            "fs.azure.account.oauth.provider.type",
            "org.apache.hadoop.fs.azurebfs.oauth2.ClientCredsTokenProvider",
        ),
        ("fs.azure.account.oauth2.client.endpoint", &format!("{}/tenant/oauth2/token", authority.url)),
        ("fs.azure.account.oauth2.client.id", "app"),
        ("fs.azure.account.oauth2.client.secret", "app-secret"),
    ];
    check(&mut command(&of_application), "client_secret=app-secret");
    let of_pod =
        [("AZURE_CLIENT_ID", "app"), ("AZURE_TENANT_ID", "tenant"), ("AZURE_AUTHORITY_HOST", &authority.url)];
    check(
        command(&[]).envs(of_pod).env("AZURE_FEDERATED_TOKEN_FILE", token_file.path()),
        "client_assertion=of-the-pod",
    );

    let mut with_sas = command(&[("fs.azure.sas.fixed.token", "?sp=rwdl&sig=sas-secret")]);
    assert_contains(
        &outcome(with_sas.args(["--log-level", "debug"])).unwrap_err(),
        &["`fs.azure.sas.fixed.token`"],
    );
    assert_eq!(proxy.seen().last().unwrap().parameter("sig").unwrap(), "sas-secret");
}

#[test]
fn a_web_identity_is_exchanged_again_with_the_current_token() {
    let (store, token_file) = (&Minio::shared().store, tempfile::NamedTempFile::new().unwrap());
    fs::write(&token_file, "first\n").unwrap();
    let (sts, asked) = mock(|request| {
        let key = if request.body.windows(5).any(|word| word == b"first") { "old" } else { "alice" };
        format!(
            "<Response><AccessKeyId>{key}</AccessKeyId><SecretAccessKey>alice-secret</SecretAccessKey>\
             <SessionToken> </SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration></Response>"
        )
    });
    let path = token_file.path().to_owned();
    let proxy = Proxy::start(store, move |request| match access_key(request).as_str() {
        "old" => fs::write(&path, "second").map(|()| Fault::Refuse(400, "ExpiredToken")).unwrap(),
        _ => Fault::None,
    });
    let command = |sts: &Server| {
        let mut command = sql_command(&only_endpoint(store, &proxy.options), &round_trip("s3://lake/web"));
        command.env("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.path());
        command.envs([("AWS_ROLE_ARN", ROLE), ("AWS_ENDPOINT_URL_STS", &sts.url)]);
        command
    };
    assert_eq!(outcome(&mut command(&sts)), six());
    let form = String::from_utf8(asked.lock().pop().unwrap().body.to_vec()).unwrap();
    assert_contains(
        &form,
        &["Action=AssumeRoleWithWebIdentity&WebIdentityToken=second&", "RoleArn=arn%3Aaws"],
    );

    let refusing = Server::start(|_| ready(error(400, "InvalidIdentityToken")));
    let errors = outcome(&mut command(&refusing)).unwrap_err();
    assert_contains(
        &errors,
        &["cannot get the credentials from `AWS_WEB_IDENTITY_TOKEN_FILE`", "InvalidIdentityToken"],
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_of_a_token_service_is_transient_and_a_refusal_is_final() {
    let (s3, azure) = (&Minio::shared().store, azurite().await);
    for (status, kind) in [(503, FailureKind::Unreachable), (400, FailureKind::Deterministic)] {
        let service = Server::start(move |_| ready(error(status, "Any")));
        let oauth_endpoint = format!("{}/tenant/oauth2/token", service.url);
        let settings = [
            ("s3.retry-timeout", "1 s"),
            ("s3.assumed.role.arn", ROLE),
            ("s3.assumed.role.sts.endpoint", service.url.as_str()),
            ("fs.azure.retry-timeout", "1 s"),
            ("fs.azure.account.auth.type", "OAuth"),
            ("fs.azure.account.oauth.provider.type", "ClientCredsTokenProvider"),
            ("fs.azure.account.oauth2.client.endpoint", oauth_endpoint.as_str()),
            ("fs.azure.account.oauth2.client.id", "app"),
            ("fs.azure.account.oauth2.client.secret", "app-secret"),
        ];
        for store in [s3, azure] {
            let failed = open_bucket(store, &with(&store.options, &settings)).head("/t").await.unwrap_err();
            assert_eq!(failed.kind(), kind, "{}", failed.chain());
        }
    }

    let service = Server::start(|_| ready(error(503, "Any")));
    let host = service.url.trim_start_matches("http://");
    for store in [s3, gcs()] {
        let settings = [
            ("s3.retry-timeout", "1 s"),
            ("s3.aws.credentials.provider", "metadata-service"),
            ("gs.retry-timeout", "1 s"),
            ("gs.auth.type", "COMPUTE_ENGINE"),
        ];
        let query = csv("t", "n INT", &store.url("outage"), "") + "SELECT * FROM t";
        let mut command = sql_command(&with(&only_endpoint(store, &store.options), &settings), &query);
        command.env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &service.url);
        command.envs([("GCE_METADATA_HOST", host), ("GCE_METADATA_IP", host)]);
        let expected = format!("cannot reach `{host}` to get the credentials for");
        assert_contains(&outcome(&mut command).unwrap_err(), &[expected.as_str()]);
    }
}

/// MinIO issues real temporary credentials, for at least 15 minutes. So the proxy ends them earlier.
#[test]
fn credentials_that_expire_during_a_job_are_replaced_or_named() {
    let store = &Minio::shared().store;
    let uses = Arc::new(Mutex::new(BTreeMap::<String, u32>::new()));
    let counted = Arc::clone(&uses);
    let proxy = Proxy::start(store, move |request| {
        let count = *counted.lock().entry(access_key(request)).and_modify(|count| *count += 1).or_insert(1);
        if count > 8 { Fault::Refuse(400, "ExpiredToken") } else { Fault::None }
    });
    let of_role = [("s3.assumed.role.arn", ROLE), ("s3.assumed.role.sts.endpoint", store.endpoint())];
    assert_eq!(
        outcome(&mut sql_command(&with(&proxy.options, &of_role), &round_trip("s3://lake/expiry"))),
        six()
    );
    assert!(uses.lock().len() > 1 && !uses.lock().contains_key("alice"), "{uses:?}");

    let errors = outcome(&mut sql_command(&proxy.options, &round_trip("s3://lake/expired"))).unwrap_err();
    assert_contains(&errors, &["the credentials from `s3.access-key` and `s3.secret-key` have expired"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_role_is_assumed_again_before_its_credentials_expire() {
    let store = &Minio::shared().store;
    let sts = Proxy::start(store, |_| {
        Fault::Rewrite(|response| {
            let soon = (Utc::now() + TimeDelta::seconds(2)).to_rfc3339();
            response.replace("<Expiration>", &format!("<Expiration>{soon}</Expiration><Expiration>"))
        })
    });
    let of_role = [("s3.assumed.role.arn", ROLE), ("s3.assumed.role.sts.endpoint", &sts.server.url)];
    let bucket = open_bucket(store, &with(&store.options, &of_role));
    let is_renewed = async || Ok(bucket.head("/renewal").await.unwrap().is_none() && sts.seen().len() > 1);
    wait::until("a second call of STS", is_renewed).await.unwrap();
}

#[test]
fn keys_that_another_program_replaces_in_a_profile_are_read_again() {
    let (store, file) = (&Minio::shared().store, tempfile::NamedTempFile::new().unwrap());
    let profile =
        |key| format!("[default]\naws_access_key_id = {key}\naws_secret_access_key = alice-secret\n");
    fs::write(&file, profile("old")).unwrap();
    let path = file.path().to_owned();
    let proxy = Proxy::start(store, move |request| {
        if access_key(request) == "old" {
            fs::write(&path, profile("alice")).unwrap();
        }
        Fault::None
    });
    let mut command = sql_command(&only_endpoint(store, &proxy.options), &round_trip("s3://lake/replaced"));
    assert_eq!(outcome(command.env("AWS_SHARED_CREDENTIALS_FILE", file.path())), six());
    assert_eq!(access_key(&proxy.seen()[0]), "old");
}

#[test]
fn a_wrong_clock_is_named() {
    let command = sql_command(&Minio::shared().store.options, &round_trip("s3://lake/clock"));
    let mut late = Command::new("faketime");
    late.args(["--exclude-monotonic", "-f", "-20m"]).arg(command.get_program()).args(command.get_args());
    late.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    assert_contains(&outcome(&mut late).unwrap_err(), &["this host's clock is 20 min behind the store's"]);
}
