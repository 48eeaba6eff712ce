//! `thalweg yarn-session`: starts a cluster on YARN that runs any number of jobs, attaches to it or stops it.

use std::{
    io::{self, Write as _},
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result, bail};
use thalweg_graph::Options;
use thalweg_process::interrupt::{Interrupted, Shutdown, interruptible};
use thalweg_yarn::{
    application::{Application, Client},
    id::ApplicationId,
    rest::Report,
};
use tokio::{sync::oneshot, time::sleep};

use super::{application_flags::ApplicationArgs, cluster::named_application, flink_flags, warn};
use crate::yarn::{self, Cluster};
use crate::{
    command::last_session,
    config::{self, Config, ConfigArgs},
};

const PROMPT: &str = "Enter `stop` to stop the session, or `quit` to leave it running.";
/// The pause before asking again after the ResourceManager was unavailable.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Starts a cluster on YARN that runs jobs until it is stopped
#[derive(Debug, clap::Args)]
#[command(mut_args = flink_flags::for_session)]
pub struct Args {
    #[command(flatten)]
    config: ConfigArgs,

    /// Exit once the session takes jobs
    #[arg(short, long)]
    detached: bool,

    /// (-id) Attach to this session instead of starting one [default: yarn.application.id]
    #[arg(long = "applicationId", value_name = "ID")]
    application: Option<ApplicationId>,

    /// Stop the application of -id, or else the last session, and wait until it has ended
    #[arg(long, conflicts_with_all = ["detached", "query"])]
    stop: bool,

    /// Print YARN's nodes and queues, and start nothing
    #[arg(short, long)]
    query: bool,

    #[command(flatten)]
    new: ApplicationArgs,
}

pub async fn run(args: Args) -> Result<()> {
    let Config { mut options, warnings } = config::load(&args.config)?;
    warn(&warnings);
    if args.query {
        return print_resources(&options).await;
    }
    let existing = match named_application(args.application, &options)? {
        None if args.stop => Some(last_session::read(&options)?),
        named => named,
    };
    let application = match existing {
        Some(id) if args.new != ApplicationArgs::default() => {
            bail!("`{id}` exists already; leave out the flags that describe a new application")
        }
        Some(id) => yarn::find(id, &options).await?,
        None => {
            args.new.apply_to(&mut options)?;
            warn(thalweg_adapters::backup_files::check(&options).await?.as_slice());
            yarn::create(&options).await?
        }
    };
    let mut session =
        Session { application, options, is_new: existing.is_none(), shutdown: Shutdown::listen()? };
    if args.stop {
        return session.stop().await;
    }
    session.open().await?;
    if args.detached { Ok(()) } else { session.attend().await }
}

struct Session {
    application: Application,
    options: Options,
    /// Whether this command starts the session. Only then does a signal stop it.
    is_new: bool,
    shutdown: Shutdown,
}

impl Session {
    async fn open(&mut self) -> Result<()> {
        let Self { application, options, shutdown, .. } = self;
        if self.is_new {
            yarn::start(application, options, None, shutdown).await?;
            if let Err(error) = last_session::write(options, application.id()) {
                warn(&[format!("{error:#}")]);
            }
        } else {
            interruptible(shutdown, Cluster::connect(application, options)).await?;
        }
        // Scripts and tests wait for this line.
        Ok(writeln!(io::stdout(), "Application {} is running", application.id())?)
    }

    /// Waits until the session ends or the user says what to do. The end of stdin says nothing, so that this
    /// works under `nohup`.
    async fn attend(&mut self) -> Result<()> {
        eprintln!("{PROMPT}");
        tokio::select! {
            Ok(input) = read_input() => match input {
                Input::Stop => self.stop().await,
                Input::Quit => Ok(()),
            },
            _ = self.shutdown.requested() => {
                if self.is_new {
                    self.stop().await?;
                }
                Err(Interrupted.into())
            }
            report = wait_until_ended(&self.application) => match report? {
                report if report.final_status == "SUCCEEDED" => self.note_stopped(),
                report => bail!("{report}"),
            },
        }
    }

    async fn stop(&mut self) -> Result<()> {
        interruptible(&mut self.shutdown, yarn::stop(&self.application, &self.options)).await?;
        self.note_stopped()
    }

    fn note_stopped(&self) -> Result<()> {
        last_session::forget(&self.options, self.application.id());
        Ok(writeln!(io::stdout(), "Application {} has stopped", self.application.id())?)
    }
}

enum Input {
    Stop,
    Quit,
}

/// Reads stdin on a thread of its own, because the runtime would wait for a blocked read when it shuts down.
fn read_input() -> oneshot::Receiver<Input> {
    let (sender, receiver) = oneshot::channel();
    thread::spawn(|| {
        for line in io::stdin().lines().map_while(Result::ok) {
            match line.trim() {
                "stop" => return drop(sender.send(Input::Stop)),
                "quit" => return drop(sender.send(Input::Quit)),
                _ => eprintln!("{PROMPT}"),
            }
        }
    });
    receiver
}

async fn wait_until_ended(application: &Application) -> Result<Report> {
    loop {
        match application.wait_until_ended().await {
            Err(error) if error.is_transient() => warn(&[error.to_string()]),
            ended => return ended.context("cannot watch the session, which may still be running"),
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn print_resources(options: &Options) -> Result<()> {
    let client = Client::connect(options).await?;
    let (nodes, queues) =
        tokio::try_join!(client.resource_manager().nodes(), client.resource_manager().queues())?;
    let mut out = io::stdout().lock();
    writeln!(out, "{:<40}    Used MB    Free MB  Used cores  Free cores  Labels", "Node")?;
    for node in nodes {
        write!(out, "{:<40} {:>10} {:>10}", node.id, node.used_memory_mb, node.free_memory_mb)?;
        writeln!(out, " {:>11} {:>11}  {}", node.used_vcores, node.free_vcores, node.labels.join(","))?;
    }
    writeln!(out, "\n{:<40}    Used MB    Free MB  Pending containers", "Queue")?;
    for queue in queues {
        write!(out, "{:<40} {:>10} {:>10}", queue.path, queue.used_memory_mb, queue.free_memory_mb)?;
        let state = if queue.is_stopped { "  stopped" } else { "" };
        writeln!(out, " {:>19}{state}", queue.pending_containers)?;
    }
    Ok(())
}
