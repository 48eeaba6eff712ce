//! Alerts by e-mail through aiosmtpd: each kind of encryption, logins, and a server that refuses.

use serde_json::Value;
use thalweg_integration::{
    alerts::{AlertFixture, BAD_NUMBER, config, is_delivered, is_settled, outcomes, text, was_tried},
    receivers::Receivers,
};

/// Starts a cluster that mails to `example.com` through `server`, with a login if there is a `password`.
async fn start(receivers: &Receivers, server: &str, encryption: &str, password: &str) -> AlertFixture {
    AlertFixture::start(config(&[
        ("mail.allow", "example.com"),
        ("mail.server", &receivers.address(server)),
        ("mail.encryption", encryption),
        ("mail.from", "Thalweg <etl@example.com>"),
        ("mail.user", if password.is_empty() { "" } else { "alice" }),
        ("mail.password", password),
        ("ca", receivers.ca.to_str().unwrap()),
    ]))
    .await
}

#[tokio::test]
async fn a_failure_is_mailed_after_a_login_with_starttls_and_with_tls() {
    let receivers = Receivers::start().unwrap();
    for (server, encryption) in [("starttls", "starttls"), ("smtps", "tls")] {
        let fixture = start(&receivers, server, encryption, "alice-secret").await;
        fixture.add(&["failure"], &["mailto:ops@example.com"]).await;
        let run = fixture.run_when(fixture.trigger().await, is_delivered).await;

        let [mail] = &receivers.received(server).unwrap()[..] else { panic!("expected one mail") };
        let (headers, body) = (&mail["headers"], text(&mail["body"]));
        assert_eq!((text(&mail["to"]), &mail["login"]), ("ops@example.com", &Value::Bool(true)));
        assert_eq!(headers["from"], "Thalweg <etl@example.com>");
        assert_eq!(headers["message-id"], format!("<{}@example.com>", text(&run["notices"][0]["id"])));
        let subject = text(&headers["subject"]);
        assert!(
            subject.starts_with("etl: the run for 20") && subject.ends_with(" UTC has failed"),
            "{subject}"
        );
        let more = format!("thalweg why {}", text(&run["jobs"][0]));
        assert!(body.contains(BAD_NUMBER) && body.contains(&more), "{body}");
    }
}

#[tokio::test]
async fn a_refused_mail_is_given_up_and_one_that_is_put_off_is_sent_again() {
    let receivers = Receivers::start().unwrap();
    let fixture = start(&receivers, "smtp", "none", "").await;
    fixture.add(&["failure"], &["mailto:nobody@example.com", "mailto:busy@example.com"]).await;
    let run = fixture.run_when(fixture.trigger().await, is_settled).await;
    assert_eq!(outcomes(&run), ["DELIVERED ", "FAILED the mail server answered 550 5.1.1 no such user"]);
    for notice in run["notices"].as_array().unwrap() {
        assert_eq!(notice["attempts"], if is_delivered(notice) { 2 } else { 1 }, "{notice}");
    }
    assert_eq!(receivers.received("smtp").unwrap().len(), 1);
}

#[tokio::test]
async fn nothing_is_sent_with_a_wrong_password_or_to_a_server_without_starttls() {
    let receivers = Receivers::start().unwrap();
    for (server, expected) in
        [("starttls", "the mail server answered 535"), ("smtp", "STARTTLS is not supported")]
    {
        let fixture = start(&receivers, server, "starttls", "wr0ng").await;
        fixture.add(&["failure"], &["mailto:ops@example.com"]).await;
        let outcome = outcomes(&fixture.run_when(fixture.trigger().await, was_tried).await).concat();
        assert!(outcome.starts_with("PENDING") && outcome.contains(expected), "{outcome}");
        assert!(!(outcome + &fixture.cluster.logs()).contains("wr0ng"));
        assert!(receivers.received(server).unwrap().is_empty());
    }
}
