//! `thalweg logs`: prints the logs of a YARN application's containers.

use anyhow::{Result, bail};
use thalweg_yarn::{
    id::{ApplicationId, ContainerId},
    logs,
};
use tokio::io::{self, AsyncWriteExt as _};

use super::{cluster::named_application, warn};
use crate::{
    config::{self, Config, ConfigArgs},
    yarn::{self, last_session},
};

/// Prints the logs of a running or ended YARN application
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    config: ConfigArgs,

    /// (-yid) The application [default: the container's, yarn.application.id, or the last session]
    #[arg(long = "yarnapplicationId", value_name = "ID")]
    application: Option<ApplicationId>,

    /// Print only the logs of the container with this id
    container: Option<ContainerId>,
}

pub async fn run(args: Args) -> Result<()> {
    let Config { options, warnings } = config::load(&args.config)?;
    warn(&warnings);
    let id = match (args.application, args.container) {
        (Some(id), Some(container)) if container.application != id => {
            bail!("`{container}` does not belong to `{id}`; leave out `-yid`")
        }
        (_, Some(container)) => container.application,
        (flag, None) => {
            named_application(flag, &options)?.map_or_else(|| last_session::read(&options), Ok)?
        }
    };
    let mut stdout = io::stdout();
    let copied = logs::copy(&yarn::find(id, &options).await?, args.container, &mut stdout).await;
    stdout.flush().await?;
    Ok(copied?)
}
