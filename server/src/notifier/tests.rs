//! Tests of the operator's lists and settings. `integration/tests/alerts` has those with real servers.

use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, time::Duration};

use thalweg_scheduler::schedules::{Event, RunStatus};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

const MAIL: [(&str, &str); 4] = [
    ("mail.allow", "example.com, Boss@example.org"),
    ("mail.server", "127.0.0.1"),
    ("mail.encryption", "none"),
    ("mail.from", "etl@example.com"),
];

fn notifier(options: &[(&str, &str)]) -> Result<AllowlistNotifier> {
    AllowlistNotifier::new(
        &options.iter().map(|(name, value)| (format!("security.alerts.{name}"), *value)).collect(),
    )
}

fn admits(notifier: &AllowlistNotifier, target: &str) -> bool {
    notifier.admit(&Target::parse(target).unwrap()).is_ok()
}

fn message() -> Message {
    Message {
        id: "1".to_owned(),
        event: Event::Failure,
        at: String::new(),
        schedule: "etl".to_owned(),
        run: Some(1),
        scheduled_time: String::new(),
        status: RunStatus::Failed,
        job: None,
        reason: None,
        more: String::new(),
        subject: String::new(),
        text: String::new(),
    }
}

#[test]
fn a_listed_url_allows_only_what_is_under_it() {
    let notifier =
        notifier(&[("webhook.allow", "http://hooks.example/etl/, http://chat.example:8065")]).unwrap();
    for (url, is_allowed) in [
        ("http://hooks.example/etl", true),
        ("http://HOOKS.example:80/etl/night?next=../x", true),
        ("http://chat.example:8065/any/a%2Fb", true),
        ("http://chat.example", false),
        ("https://hooks.example:80/etl", false),
        ("http://hooks.example.other.example/etl", false),
        ("http://inner.hooks.example/etl", false),
        ("http://hooks.example/", false),
        ("http://hooks.example/etl-admin", false),
        ("http://hooks.example/etl/../admin", false),
        ("http://hooks.example/etl/..;/admin", false),
        ("http://hooks.example/etl/%2E%2e/admin", false),
        ("http://hooks.example/etl/%252e%252e/admin", false),
    ] {
        assert_eq!(admits(&notifier, url), is_allowed, "{url}");
    }
}

#[test]
fn mail_goes_to_listed_addresses_and_domains() {
    let notifier = notifier(&MAIL).unwrap();
    for (address, is_allowed) in [
        ("ops@EXAMPLE.com", true),
        ("boss@example.org", true),
        ("ops@example.org", false),
        ("ops@inner.example.com", false),
        ("example.com@other.example", false),
    ] {
        assert_eq!(admits(&notifier, &format!("mailto:{address}")), is_allowed, "{address}");
    }
}

#[tokio::test]
async fn a_target_that_is_no_longer_listed_is_not_called() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let target = Target::parse(&format!("http://{}/ok", listener.local_addr().unwrap())).unwrap();
    let why = "the operator has not listed this URL in `security.alerts.webhook.allow`";
    assert_eq!(notifier(&[]).unwrap().deliver(&target, &message()).await, Err(Undelivered::for_now(why)));
    assert!(listener.accept().is_err());
}

#[tokio::test]
async fn a_refused_connection_is_reported_without_the_path() {
    // The socket holds the port, and does not listen.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}/s3cret", socket.local_addr().unwrap());
    let notifier = notifier(&[("webhook.allow", &url)]).unwrap();
    let outcome = format!("{:?}", notifier.deliver(&Target::parse(&url).unwrap(), &message()).await);
    assert!(
        outcome.contains("cannot connect: Connection refused") && !outcome.contains("s3cret"),
        "{outcome}"
    );
}

#[tokio::test]
async fn the_connection_is_closed_after_a_timeout_and_before_an_endless_body() {
    let endless = "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
    let timed_out = Err(Undelivered::for_now("it did not answer within 500ms"));
    for (response, timeout, expected) in [("", "500 ms", timed_out), (endless, "1 min", Ok(()))] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let notifier = notifier(&[("webhook.allow", &url), ("timeout", timeout)]).unwrap();
        let receive = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            if stream.read_u8().await.is_ok() {
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            tokio::time::timeout(Duration::from_secs(60), stream.read_to_end(&mut Vec::new())).await.is_ok()
        };
        let (target, message) = (Target::parse(&url).unwrap(), message());
        assert_eq!(tokio::join!(notifier.deliver(&target, &message), receive), (expected, true));
    }
}

#[test]
fn a_mistake_in_the_settings_is_named_and_no_secret_is_shown() {
    let folder = tempfile::tempdir().unwrap();
    let open = folder.path().join("open");
    fs::write(&open, "s3cret").unwrap();
    fs::set_permissions(&open, fs::Permissions::from_mode(0o644)).unwrap();
    let open = open.to_str().unwrap();
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[("webhook.allow", "hooks.example")], "cannot list `hooks.example`: expected a URL"),
        (&[("webhook.allow", "https://*.example/s3cret")], "without a login, a query or wildcards"),
        (&[("webhook.allow", "https://hooks.example"), ("ca", open)], "has no CA certificate"),
        (&[("webhook.secret", "s3cret")], "make one with `openssl rand -base64 32`"),
        (&[("webhook.secret-file", open)], "is readable by other users"),
        (
            &[("webhook.secret-file", &format!("{open}.gone"))],
            "which `security.alerts.webhook.secret-file` names",
        ),
        (&[("webhook.secret", "s3cret"), ("webhook.secret-file", open)], "not both"),
        (&[("mail.allow", "*@example.com")], "expected an address or a domain"),
        (&[("mail.server", "")], "`security.alerts.mail.server` must name the SMTP server"),
        (&[("mail.server", "smtp://me:s3cret@mail.example")], "must name the SMTP server"),
        (&[("mail.server", "mail.example:smtp")], "must name the SMTP server"),
        (&[("mail.from", "")], "`security.alerts.mail.from` must name the sender"),
        (&[("mail.user", "alice")], "a login needs both"),
        (&[("mail.user", "alice"), ("mail.password", "s3cret")], "would cross the network in clear text"),
        (&[("commands", "page=page")], "expected a name and an absolute path"),
        (&[("commands", "/bin/sh")], "expected a name and an absolute path"),
        (&[("commands", &format!("page={open}"))], "is not executable"),
        (&[("commands", &format!("page={open}.gone"))], "cannot find"),
        (&[("commands", "page=/bin/sh, page=/bin/sh")], "lists `page` twice"),
        (&[("timeout", "0 s")], "`security.alerts.timeout` cannot be 0"),
    ];
    for (options, expected) in cases {
        let error = format!("{:#}", notifier(&[&MAIL[..], *options].concat()).unwrap_err());
        assert!(error.contains(expected) && !error.contains("s3cret"), "{options:?}: {error}");
    }
}
