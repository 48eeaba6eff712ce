//! The options that say where a JobManager may send notices about scheduled runs, and how. They all begin
//! with `security.`, so no session, job or schedule can set them.

use std::time::Duration;

use crate::options::MailEncryption;

keys! {
    /// Comma-separated URLs under which schedules may call webhooks, such as `https://hooks.example.com/etl`.
    /// By default they may call none.
    ALERTS_WEBHOOK_ALLOW: String = "security.alerts.webhook.allow", "";
    /// The key that signs webhooks, in Base64. Prefer `security.alerts.webhook.secret-file`.
    ALERTS_WEBHOOK_SECRET: String = "security.alerts.webhook.secret", "";
    /// File that holds the key that signs webhooks. Only the cluster's user should be able to read it.
    ALERTS_WEBHOOK_SECRET_FILE: String = "security.alerts.webhook.secret-file", "";
    /// Comma-separated addresses and domains to which schedules may send e-mail. By default they may send
    /// none.
    ALERTS_MAIL_ALLOW: String = "security.alerts.mail.allow", "";
    /// The SMTP server, as host and port. The default port is 587 with STARTTLS, 465 with TLS, and else 25.
    ALERTS_MAIL_SERVER: String = "security.alerts.mail.server", "";
    /// How the connection to the SMTP server is encrypted: `starttls`, `tls` or `none`.
    ALERTS_MAIL_ENCRYPTION: MailEncryption = "security.alerts.mail.encryption", "starttls";
    /// The sender of e-mail, with or without a name.
    ALERTS_MAIL_FROM: String = "security.alerts.mail.from", "";
    /// The user that logs in to the SMTP server. By default nobody logs in.
    ALERTS_MAIL_USER: String = "security.alerts.mail.user", "";
    /// That user's password. Prefer `security.alerts.mail.password-file`.
    ALERTS_MAIL_PASSWORD: String = "security.alerts.mail.password", "";
    /// File that holds that user's password. Only the cluster's user should be able to read it.
    ALERTS_MAIL_PASSWORD_FILE: String = "security.alerts.mail.password-file", "";
    /// Comma-separated programs that schedules may run on the leader's host, each under a name and with its
    /// arguments, such as `page=/opt/bin/page --team data`. By default they may run none.
    ALERTS_COMMANDS: String = "security.alerts.commands", "";
    /// PEM file with the CA certificates that webhooks and the SMTP server are checked against. Defaults to
    /// the system's.
    ALERTS_CA: String = "security.alerts.ca", "";
    /// Time limit of one attempt to call a webhook, send an e-mail or run a command.
    ALERTS_TIMEOUT: Duration = "security.alerts.timeout", "15 s";
}
