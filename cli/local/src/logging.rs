//! Sets up logging to stderr, as text or JSON, filtered by `--log-level` or `RUST_LOG`.
//!
//! `repeats` holds back events that a server logs again and again, and `log_file` bounds the file that stderr
//! goes to.

mod fields;
mod log_file;
mod repeats;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::ValueEnum;
use thalweg_graph::options::{MemorySize, Value as _};
use thalweg_scheduler::LogRing;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{EnvFilter, Layer as _, filter::Targets, fmt, layer::SubscriberExt as _};

use self::{
    fields::EscapedFields,
    log_file::LogFile,
    repeats::{Counted, HoldBackRepeats},
};

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Plain text for reading.
    Text,
    /// One JSON object per line.
    Json,
}

/// The flags that control logging.
#[derive(Debug, Clone, clap::Args)]
pub struct LogArgs {
    /// Minimum log level (error, warn, info, debug, trace), or a filter such as `thalweg_worker=debug`
    #[arg(long, global = true, env = "RUST_LOG", value_name = "LEVEL")]
    pub log_level: Option<String>,

    /// Format of log lines
    #[arg(long, global = true, value_enum, default_value = "text", value_name = "FORMAT")]
    pub log_format: LogFormat,

    /// Append the log and the rest of stderr to this file, and rotate it
    #[arg(long, global = true, value_name = "PATH")]
    pub log_file: Option<PathBuf>,

    /// Size at which the log file rotates to `PATH.1`, `PATH.2` and so on
    #[arg(long, global = true, env = "THALWEG_LOG_FILE_SIZE", default_value = "32mb", value_name = "SIZE")]
    #[arg(value_parser = size)]
    pub log_file_size: u64,

    /// Number of log files to keep, including the current one
    #[arg(long, global = true, env = "THALWEG_LOG_FILES", default_value_t = 5, value_name = "N")]
    #[arg(value_parser = clap::value_parser!(u32).range(2..=1000))]
    pub log_files: u32,
}

fn size(text: &str) -> Result<u64, String> {
    let bytes = MemorySize::parse(text).map(|size| size.0).filter(|bytes| *bytes > 0);
    bytes.ok_or_else(|| "expected a size such as `32mb`".to_owned())
}

/// Installs the global subscriber. If `ring` is given, recent lines are also kept there for the REST API.
pub fn init(args: &LogArgs, default_level: &str, ring: Option<LogRing>) -> anyhow::Result<()> {
    // A cast that loses values warns for each batch.
    install(args, default_level, ring, HoldBackRepeats::of("thalweg_plan::guarantees"))
}

/// Like [`init`], for a process that runs unattended: an event that repeats is logged at growing intervals.
pub fn init_server(args: &LogArgs, default_level: &str, ring: Option<LogRing>) -> anyhow::Result<()> {
    install(args, default_level, ring, HoldBackRepeats::default())
}

fn install(
    args: &LogArgs,
    default_level: &str,
    ring: Option<LogRing>,
    repeats: HoldBackRepeats,
) -> anyhow::Result<()> {
    let directives = args.log_level.as_deref().unwrap_or(default_level);
    let filter = EnvFilter::try_new(directives)
        .map_err(|error| anyhow::anyhow!("`{directives}` is not a log level or filter: {error}"))?;
    if let Some(path) = &args.log_file {
        let file = LogFile { path: path.clone(), bytes_max: args.log_file_size, files_max: args.log_files };
        file.take_stderr().with_context(|| format!("cannot write the log to `{}`", path.display()))?;
    }
    let ansi = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let lines = fmt::layer().with_writer(std::io::stderr).with_ansi(ansi);
    let lines = match args.log_format {
        LogFormat::Text => lines.fmt_fields(EscapedFields).map_event_format(Counted::text).boxed(),
        LogFormat::Json => lines.json().map_event_format(Counted::json).boxed(),
    };
    let kept = ring.map(|ring| {
        let lines = fmt::layer().with_writer(move || ring.clone()).with_ansi(false);
        lines.fmt_fields(EscapedFields).map_event_format(Counted::text)
    });
    let finest = filter.max_level_hint().unwrap_or(LevelFilter::TRACE);
    // Below `info`, the HDFS client logs token passwords and encryption keys. The Kubernetes client logs the
    // answers that it cannot parse, and errors that its callers expect. So does Delta's kernel.
    let no_secrets = Targets::new()
        .with_default(finest)
        .with_target("hdfs_native", finest.min(LevelFilter::INFO))
        .with_targets([("kube_client", LevelFilter::OFF), ("kube_runtime", LevelFilter::OFF)])
        .with_target("delta_kernel", LevelFilter::OFF);
    let subscriber = tracing_subscriber::registry().with(filter).with(no_secrets).with(repeats);
    // A program may have installed a subscriber of its own, which stays. `try_init` would also let in what
    // libraries write through the `log` crate.
    let _ = tracing::subscriber::set_global_default(subscriber.with(lines).with(kept));
    Ok(())
}
