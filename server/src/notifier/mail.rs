//! Sends a message as plain text through the operator's SMTP server, to the addresses that the operator
//! allows.

use anyhow::{Context as _, Result, bail, ensure};
use http::uri::Authority;
use lettre::{
    AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor,
    message::{
        Mailbox,
        header::{ContentType, HeaderName, HeaderValue},
    },
    transport::smtp::{
        self,
        authentication::Credentials,
        client::{Certificate, CertificateStore, Tls, TlsParameters},
    },
};
use thalweg_graph::{
    Options, escape,
    options::{
        ALERTS_MAIL_ALLOW, ALERTS_MAIL_ENCRYPTION, ALERTS_MAIL_FROM, ALERTS_MAIL_PASSWORD,
        ALERTS_MAIL_PASSWORD_FILE, ALERTS_MAIL_SERVER, ALERTS_MAIL_USER, MailEncryption,
    },
};
use thalweg_scheduler::schedules::{Message, Target, Undelivered};

use super::{limiter::Limiter, settings};

/// The entries of `security.alerts.mail.allow`, and the server if there are any.
pub(super) struct Mail {
    /// Addresses and domains.
    allowed: Vec<String>,
    server: Option<Server>,
}

/// The SMTP server that takes all mail.
pub(super) struct Server {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    limiter: Limiter,
}

impl Mail {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let allowed = settings::list(options, &ALERTS_MAIL_ALLOW)?;
        for entry in &allowed {
            let user = if entry.contains('@') { "" } else { "anybody@" };
            ensure!(
                Target::parse(&format!("mailto:{user}{entry}")).is_ok(),
                "`{}` cannot list `{entry}`: expected an address or a domain, such as `example.com`",
                ALERTS_MAIL_ALLOW.name
            );
        }
        let server = (!allowed.is_empty()).then(|| Server::new(options)).transpose()?;
        Ok(Self { allowed, server })
    }

    /// Returns the server, if `address` or its domain is listed.
    pub(super) fn find(&self, address: &str) -> Result<&Server, String> {
        let domain = address.rsplit_once('@').map_or(address, |(_, domain)| domain);
        let lists = |text: &str| self.allowed.iter().any(|entry| entry.eq_ignore_ascii_case(text));
        self.server.as_ref().filter(|_| lists(address) || lists(domain)).ok_or_else(|| {
            format!("the operator has not listed this address or its domain in `{}`", ALERTS_MAIL_ALLOW.name)
        })
    }
}

impl Server {
    fn new(options: &Options) -> Result<Self> {
        let encryption = options.get(&ALERTS_MAIL_ENCRYPTION)?;
        let (host, port) = host_and_port(&options.get(&ALERTS_MAIL_SERVER)?)?;
        let (tls, default_port) = match encryption {
            MailEncryption::StartTls => {
                (Tls::Required(tls_parameters(options, &host)?), smtp::SUBMISSION_PORT)
            }
            MailEncryption::Tls => (Tls::Wrapper(tls_parameters(options, &host)?), smtp::SUBMISSIONS_PORT),
            MailEncryption::None => (Tls::None, smtp::SMTP_PORT),
        };
        // The builder is only "dangerous" until it is given `tls`. The limiter sets the timeout.
        let builder = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(host);
        let mut builder = builder.tls(tls).port(port.unwrap_or(default_port)).timeout(None);
        if let Some(credentials) = credentials(options)? {
            ensure!(
                encryption != MailEncryption::None,
                "`{}` is `none`, so the password would cross the network in clear text; \
                 use `starttls` or `tls`",
                ALERTS_MAIL_ENCRYPTION.name
            );
            builder = builder.credentials(credentials);
        }
        let from = options.get(&ALERTS_MAIL_FROM)?.parse().ok().with_context(|| {
            format!("`{}` must name the sender, such as `Thalweg <etl@example.com>`", ALERTS_MAIL_FROM.name)
        })?;
        Ok(Self { transport: builder.build(), from, limiter: Limiter::new(options)? })
    }

    /// Sends the message to `address`, which is allowed.
    pub(super) async fn send(&self, address: &str, message: &Message) -> Result<(), Undelivered> {
        let unwritable = |error| Undelivered::for_good(format!("cannot write the mail: {error:#}"));
        let mail = self.write(address, message).map_err(unwritable)?;
        let attempt = async { self.transport.send(mail).await.map(drop).map_err(|error| judge(&error)) };
        self.limiter.run("the mail server did not take the mail", attempt).await
    }

    fn write(&self, address: &str, message: &Message) -> Result<lettre::Message> {
        // RFC 3834: asks for no out-of-office replies.
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let mail = lettre::Message::builder()
            .from(self.from.clone())
            .to(address.parse::<lettre::Address>()?.into())
            .subject(&message.subject)
            .message_id(Some(format!("<{}@{}>", message.id, self.from.email.domain())))
            .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
            .header(ContentType::TEXT_PLAIN);
        Ok(mail.body(escape::lines(&message.text).into_owned())?)
    }
}

fn judge(error: &smtp::Error) -> Undelivered {
    let Some(code) = error.status() else {
        return Undelivered::for_now(format!("cannot talk to the mail server: {error}"));
    };
    let text = std::error::Error::source(error).map(ToString::to_string).unwrap_or_default();
    let why = format!("the mail server answered {code} {text}");
    // The codes 53x are about the login, which the operator can mend.
    let is_final = error.is_permanent() && !code.to_string().starts_with("53");
    Undelivered { why, is_final }
}

fn host_and_port(text: &str) -> Result<(String, Option<u16>)> {
    match text.parse::<Authority>() {
        Ok(it)
            if !text.contains('@') && !it.host().is_empty() && (it.host() == text || it.port().is_some()) =>
        {
            Ok((it.host().trim_matches(['[', ']']).to_owned(), it.port_u16()))
        }
        // The text is not quoted, because it may be a URL with a password.
        _ => bail!("`{}` must name the SMTP server, such as `mail.example.com:587`", ALERTS_MAIL_SERVER.name),
    }
}

fn credentials(options: &Options) -> Result<Option<Credentials>> {
    let user = options.get(&ALERTS_MAIL_USER)?;
    match (user.is_empty(), settings::secret(options, &ALERTS_MAIL_PASSWORD, &ALERTS_MAIL_PASSWORD_FILE)?) {
        (true, None) => Ok(None),
        (false, Some(password)) => Ok(Some(Credentials::new(user, password))),
        _ => bail!("a login needs both `{}` and `{}`", ALERTS_MAIL_USER.name, ALERTS_MAIL_PASSWORD_FILE.name),
    }
}

fn tls_parameters(options: &Options, host: &str) -> Result<TlsParameters> {
    let mut builder = TlsParameters::builder(host.to_owned()).certificate_store(CertificateStore::None);
    for authority in settings::authorities(options)? {
        builder = builder.add_root_certificate(Certificate::from_der(authority.to_vec())?);
    }
    builder.build().with_context(|| format!("cannot use TLS with the mail server `{host}`"))
}
