//! Renders the tracking page. The proxy serves it from the ResourceManager's origin, so all text is escaped
//! and there are no scripts.

use chrono::DateTime;
use indicatif::HumanBytes;
use thalweg_scheduler::{
    JobSummary,
    clock::Timestamp,
    dispatcher::{ContainerDetails, ContainerOverview},
};
use thalweg_yarn::id::ApplicationId;

const JOBS_MAX: usize = 200;
const STYLE: &str = "body { font-family: sans-serif; margin: 2em } table { border-collapse: collapse } \
                     th, td { padding: .3em 1em .3em 0; text-align: left; border-bottom: 1px solid #ccc }";

/// The parts of the page that never change.
pub struct Page {
    pub application: ApplicationId,
    /// The ResourceManager's root URL, if the proxy is a separate server.
    pub resource_manager: Option<String>,
}

impl Page {
    /// Returns the HTML. `jobs` are ordered newest first.
    pub fn render(&self, mut jobs: Vec<JobSummary>, fleet: &ContainerOverview) -> String {
        let id = self.application;
        jobs.sort_by_key(|job| job.status.is_terminal());
        let omitted = jobs.len().saturating_sub(JOBS_MAX);
        let excluded = fleet.excluded_hosts.join(", ");
        [
            format!("<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>{id}</title>"),
            format!("<style>{STYLE}</style>\n<h1>Thalweg: {id}</h1>"),
            table(
                "Jobs",
                ["Id", "Name", "Status", "Submitted", "Ended"],
                jobs.iter().take(JOBS_MAX).map(job_row),
            ),
            note("Jobs not shown", (omitted > 0).then(|| omitted.to_string()).as_deref()),
            table(
                "Containers",
                ["Id", "Role", "State", "Host", "Slots", "Memory", "Logs"],
                fleet.containers.iter().map(|container| self.container_row(container)),
            ),
            format!("<p>ApplicationMaster: {}</p>", self.log_link(&format!("app/{id}"))),
            note("Waiting for containers", fleet.wait_reason.as_deref()),
            note("Excluded hosts", (!excluded.is_empty()).then_some(&excluded)),
        ]
        .join("\n")
    }

    fn container_row(&self, container: &ContainerDetails) -> [String; 7] {
        [
            escape(container.id.as_deref().unwrap_or_default()),
            escape(&container.role),
            escape(&container.state),
            escape(container.host.as_deref().unwrap_or_default()),
            container.slots.to_string(),
            HumanBytes(container.memory_bytes).to_string(),
            container.id.as_ref().map(|id| self.log_link(&format!("container/{id}"))).unwrap_or_default(),
        ]
    }

    /// Links to the ResourceManager's page that leads to the logs. It knows each NodeManager's web port.
    fn log_link(&self, path: &str) -> String {
        let root = self.resource_manager.as_deref().unwrap_or("/");
        format!("<a href=\"{}\">logs</a>", escape(&format!("{root}cluster/{path}")))
    }
}

fn job_row(job: &JobSummary) -> [String; 5] {
    let time =
        |Timestamp(ms)| DateTime::from_timestamp((ms / 1000) as i64, 0).unwrap_or_default().to_string();
    let ended = job.ended.map(time).unwrap_or_default();
    [job.job.to_string(), escape(&job.name), job.status.to_string(), time(job.submitted), ended]
}

/// The cells must be HTML already.
fn table<const N: usize>(title: &str, columns: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows: String = rows.map(|cells| format!("<tr><td>{}</td></tr>\n", cells.join("</td><td>"))).collect();
    format!("<h2>{title}</h2>\n<table>\n<tr><th>{}</th></tr>\n{rows}</table>", columns.join("</th><th>"))
}

fn note(label: &str, text: Option<&str>) -> String {
    text.map(|text| format!("<p>{label}: {}</p>", escape(text))).unwrap_or_default()
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use thalweg_graph::{JobId, JobStatus};

    use super::*;

    #[test]
    fn text_is_escaped_and_running_jobs_are_shown_first() {
        let job = |status, name: &str| JobSummary {
            job: JobId(1),
            name: name.to_owned(),
            status,
            submitted: Timestamp(0),
            ended: None,
            changed: Timestamp(0),
            tasks: Default::default(),
        };
        let mut jobs = vec![job(JobStatus::Finished, "newer"); JOBS_MAX];
        jobs.push(job(JobStatus::Running, "a <b> & c"));
        let container =
            json!({"id": "c\"1", "host": "<b>", "role": "", "state": "", "slots": 1, "memory-bytes": 1});
        let fleet = json!({"containers": [container], "excluded-hosts": ["<b>"], "wait-reason": "<b>"});
        let page = Page { application: "application_1_0001".parse().unwrap(), resource_manager: None };
        let html = page.render(jobs, &serde_json::from_value(fleet).unwrap());
        assert!(!html.contains("<b>"), "{html}");
        for expected in ["a &lt;b&gt; &amp; c", "Jobs not shown: 1", "href=\"/cluster/container/c&quot;1\""] {
            assert!(html.contains(expected), "{expected}: {html}");
        }
    }
}
