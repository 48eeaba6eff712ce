//! Asks a master's operator API what it holds for a role. A real master and the test master both answer.

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::yarn::items;

/// A client of the first master, which redirects it to the leader.
#[derive(Debug)]
pub(super) struct Operator {
    pub master: String,
    pub http: reqwest::Client,
}

impl Operator {
    /// Describes each framework, task, reservation and volume that `role` has.
    pub async fn holdings(&self, role: &str) -> Result<Vec<String>> {
        let mut found = Vec::new();
        for framework in items(&self.get("frameworks").await?["frameworks"]) {
            let info = &framework["framework_info"];
            if items(&info["roles"]).iter().any(|name| name == role) {
                found.push(format!("framework {}", info["name"]));
            }
        }
        for task in items(&self.get("tasks").await?["tasks"]) {
            if task["resources"][0]["allocation_info"]["role"] == role {
                found.push(format!("task {} in {}", task["name"], task["state"]));
            }
        }
        for agent in items(&self.get("agents").await?["agents"]) {
            let is_ours =
                |reservation: &Value| reservation["role"] == role && reservation["type"] == "DYNAMIC";
            let resources = items(&agent["total_resources"]).iter();
            let reserved = resources.filter(|resource| items(&resource["reservations"]).iter().any(is_ours));
            found.extend(reserved.map(|resource| format!("reservation of {}", resource["name"])));
        }
        Ok(found)
    }

    async fn get(&self, what: &str) -> Result<Value> {
        let call = format!("get_{what}");
        let request = self.http.post(format!("http://{}/api/v1", self.master));
        let request =
            request.header("accept", "application/json").json(&json!({"type": call.to_uppercase()}));
        let response = request.send().await?;
        ensure!(response.status().is_success(), "{call}: {}", response.status());
        response.json::<Value>().await?.get(&call).cloned().with_context(|| format!("no `{call}`"))
    }
}
