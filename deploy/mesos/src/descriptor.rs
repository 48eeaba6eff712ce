//! All that defines a hosted cluster. The command that starts it keeps a copy, and so does each JobManager,
//! in its environment, so that any of them can start the others again.

use std::env;

use serde::{Deserialize, Serialize};
use thalweg_deploy::application::Script;
use thalweg_graph::{Options, options};

use crate::{
    error::Error,
    launcher::{Launcher, Process, bind_host, options_variable},
    member_reservation::{MemberReservation, VOLUME_PATH},
    protocol::{FrameworkId, TaskId, Variable},
};

const VARIABLE: &str = "THALWEG_MESOS_CHARTER";
/// Linux allows 128 KiB for one variable. This leaves room for the reservations.
const BYTES_MAX: usize = 120 << 10;

const SCRIPT_FILE: &str = "script.sql";
const SCRIPT_VARIABLE: &str = "THALWEG_MESOS_SCRIPT";

/// A hosted cluster, with its secrets. It is stored by the names of its fields.
#[derive(Clone, Serialize, Deserialize)]
pub struct ClusterDescriptor {
    pub framework: FrameworkId,
    #[serde(rename = "seats")]
    pub reservations: Vec<MemberReservation>,
    pub options: Options,
    /// The authorities that sign the masters' certificates.
    pub ca_pem: Option<String>,
    pub script: Option<Script>,
}

impl ClusterDescriptor {
    /// Returns the descriptor of the cluster that this process is a task of.
    pub fn inherited() -> Result<Option<Self>, Error> {
        env::var(VARIABLE)
            .ok()
            .map(|text| Self::decode(&text, format!("the variable {VARIABLE}")))
            .transpose()
    }

    /// `place` says where the text is from.
    pub fn decode(text: &str, place: String) -> Result<Self, Error> {
        serde_json::from_str(text).map_err(|source| Error::Descriptor { place, source })
    }

    pub fn encode(&self) -> String {
        serde_json::to_string(self).expect("all keys are strings")
    }

    pub fn check_size(&self) -> Result<(), Error> {
        match self.encode().len() {
            ..=BYTES_MAX => Ok(()),
            bytes => Err(Error::TooLarge { bytes, bytes_max: BYTES_MAX }),
        }
    }

    /// Returns how many members must run for the cluster to have a leader.
    pub fn majority(&self) -> usize {
        self.reservations.len() / 2 + 1
    }

    /// Returns the JobManager of a reservation.
    pub fn member(&self, reservation: &MemberReservation, id: TaskId, launcher: &Launcher) -> Process {
        let members: Vec<_> =
            self.reservations.iter().map(|it| format!("{}@{}", it.member, it.address())).collect();
        let bind_host = bind_host(&reservation.host);
        let own = Options::from_iter([
            (options::HA_TYPE.name, "raft".to_owned()),
            (options::HA_MEMBERS.name, members.join(",")),
            (options::HA_MEMBER.name, reservation.member.to_string()),
            (options::HA_DIR.name, format!("{VOLUME_PATH}/raft")),
            (options::REST_ADDRESS.name, reservation.host.clone()),
            (options::REST_BIND_ADDRESS.name, bind_host.clone()),
            (options::REST_PORT.name, reservation.port.to_string()),
        ]);
        let mut variables = launcher.settings.job_manager_variables.clone();
        variables.extend([options_variable(&self.options), Variable::secret(VARIABLE, &self.encode())]);
        let (mut arguments, mut words) = (Vec::new(), vec!["jobmanager", "--mesos"]);
        if let Some(script) = &self.script {
            // A script may hold passwords, so the fetcher, which cannot log in, must not carry it.
            variables.push(Variable::secret(SCRIPT_VARIABLE, &script.text));
            let write =
                format!(r#"(umask 077 && printf %s "${SCRIPT_VARIABLE}" >{SCRIPT_FILE}) && exec "$@""#);
            arguments.extend(["/bin/sh", "-c", &write, "sh"].map(str::to_owned));
            words.extend(["--script", SCRIPT_FILE]);
            words.extend(script.attached.then_some("--attached"));
        }
        arguments.extend(launcher.arguments(&words, &own));
        Process { id, name: "jobmanager", arguments, variables, bind_host: Some(bind_host) }
    }

    /// Returns the process that removes the cluster. A member cannot, because it holds its own volume.
    pub fn remover(&self, id: TaskId, launcher: &Launcher) -> Process {
        let mut options = self.options.clone();
        options.0.retain(|name, _| name.starts_with("mesos."));
        let descriptor = Self { options, script: None, ..self.clone() };
        let name = Options::from_iter([(options::MESOS_FRAMEWORK_NAME.name, &launcher.settings.name)]);
        let (arguments, variables) = (
            launcher.arguments(&["mesos", "stop"], &name),
            vec![Variable::secret(VARIABLE, &descriptor.encode())],
        );
        Process { id, name: "stop", arguments, variables, bind_host: None }
    }
}
