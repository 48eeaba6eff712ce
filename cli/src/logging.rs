//! Sets up logging to stderr, as text or JSON, filtered by `--log-level` or `RUST_LOG`.

use clap::ValueEnum;
use thalweg_scheduler::LogRing;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::{
    EnvFilter, Layer as _, filter::Targets, layer::SubscriberExt as _, util::SubscriberInitExt as _,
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
}

/// Installs the global subscriber. If `ring` is given, recent lines are also kept there for the REST API.
pub fn init(args: &LogArgs, default_level: &str, ring: Option<LogRing>) -> anyhow::Result<()> {
    let directives = args.log_level.as_deref().unwrap_or(default_level);
    let filter = EnvFilter::try_new(directives)
        .map_err(|error| anyhow::anyhow!("`{directives}` is not a log level or filter: {error}"))?;
    let ansi = std::io::IsTerminal::is_terminal(&std::io::stderr());
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(ansi);
    let lines = match args.log_format {
        LogFormat::Text => lines.boxed(),
        LogFormat::Json => lines.json().boxed(),
    };
    let kept =
        ring.map(|ring| tracing_subscriber::fmt::layer().with_writer(move || ring.clone()).with_ansi(false));
    let finest = filter.max_level_hint().unwrap_or(LevelFilter::TRACE);
    // Below `info`, the HDFS client logs token passwords and encryption keys.
    let no_secrets =
        Targets::new().with_default(finest).with_target("hdfs_native", finest.min(LevelFilter::INFO));
    tracing_subscriber::registry().with(filter).with(no_secrets).with(lines).with(kept).init();
    Ok(())
}
