//! A JobManager that gets its workers from Mesos or Kubernetes, whether or not that system runs it.

use std::{fs, io, sync::Arc};

use anyhow::{Context as _, Result, bail};
use thalweg_adapters::connectors;
use thalweg_client::script;
use thalweg_deploy::{
    application::{FinalStatus, Outcome, Script},
    scaler::Policy,
    system::{ContainerSystem, Setup},
};
use thalweg_graph::{Options, options};
use thalweg_scheduler::{JobManager, access::token::HOSTED_ADMIN_TOKEN};
use thalweg_server::application::{
    self,
    leader::{AdminToken, CLIENT_WAIT, Leader},
};
use tokio::net::TcpListener;

use super::{SCRIPT_KEY, cluster::SESSION_NAME, system::System};

/// What such a JobManager does besides scheduling.
pub struct Member {
    driver: Arc<dyn ContainerSystem>,
    options: Options,
    script: Option<Script>,
}

impl Member {
    /// Adds the options that follow from running on a container system.
    pub fn options(system: System, configured: &Options, has_script: bool) -> Result<Options> {
        let mut options = application::defaults().overridden_by(configured);
        if options.get(&system.name_key())?.is_empty() {
            options.0.insert(system.name_key().name.to_owned(), SESSION_NAME.to_owned());
        }
        if has_script {
            application::keep_jobs(&mut options)?;
            application::dedicate(&mut options);
            options = connectors::with_user_code(&options);
        }
        Ok(options)
    }

    /// Creates the driver, which fails on options that its system cannot work with.
    pub async fn new(system: System, mut setup: Setup, script: Option<Script>) -> Result<Self> {
        inline_secret(&mut setup.options)?;
        let options = setup.options.clone();
        Ok(Self { driver: system.driver(setup).await?, options, script })
    }

    /// Lets the JobManager start workers whenever it leads.
    pub async fn attach(&self, job_manager: &JobManager) -> Result<()> {
        job_manager.manage_containers(self.driver.clone(), Policy::from_options(&self.options)?).await;
        Ok(())
    }

    /// Serves the control port until the script has ended or `DELETE /cluster` arrives, and then ends the
    /// cluster. The first job waits until `own_workers` have registered.
    pub async fn serve(
        &self,
        job_manager: &JobManager,
        port: TcpListener,
        own_workers: u32,
        print_ready: impl FnOnce() -> io::Result<()>,
    ) -> Result<()> {
        let token = self.options.get(&options::ADMIN_TOKEN)?;
        let by = options::ADMIN_TOKEN.name.to_owned();
        let leader = Leader {
            dispatcher: job_manager.dispatcher(),
            system: &*self.driver,
            options: &self.options,
            admin: (!token.is_empty()).then_some(AdminToken { name: HOSTED_ADMIN_TOKEN, token, by }),
            script: self.script.as_ref().map(|script| (SCRIPT_KEY.to_owned(), script)),
            own_workers,
            // Once the cluster is gone, its client could not learn that the script has run.
            life_min: CLIENT_WAIT,
        };
        let leading = async {
            // A sole voter leads already, and refuses the admin token until it is stored. `run` retries a failure.
            if leader.dispatcher.overview().await.is_ok() {
                leader.admit().await.ok();
            }
            print_ready()?;
            io::Result::Ok(leader.run(job_manager.quorum()).await)
        };
        tokio::select! {
            served = job_manager.serve(port) => {
                served.context("the JobManager has stopped")?;
                if let Some(quorum) = job_manager.quorum() {
                    quorum.release_backup().await;
                }
                let finished = self.driver.finish(script::outcome_of_stop(self.script.is_some())).await;
                finished.context("cannot end the cluster; ask the new leader")
            }
            outcome = leading => match outcome? {
                Outcome { status: FinalStatus::Succeeded, .. } => Ok(()),
                Outcome { diagnostics, .. } => bail!("{diagnostics}"),
            },
        }
    }
}

/// Replaces the path of the cluster secret by its text, because containers do not have the file.
fn inline_secret(options: &mut Options) -> Result<()> {
    if let Some(file) = options.0.remove(options::CLUSTER_SECRET_FILE.name).filter(|file| !file.is_empty()) {
        let text = fs::read_to_string(&file);
        let text = text.with_context(|| format!("cannot read the cluster secret in `{file}`"))?;
        options.0.insert(options::CLUSTER_SECRET.name.to_owned(), text.trim().to_owned());
    }
    Ok(())
}
