//! Turns a workflow into a script. Hive actions become its statements and e-mail actions its alerts. Any
//! other action leaves a gap.

use std::path::{Path, PathBuf};

use super::{
    super::{client::Call, draft::Draft, hive, source::Source},
    nodes::{self, Nodes},
    scope::{Evaluated, Scope},
    xml::{self, Element},
};

/// How many workflows one schedule may be made of. It ends a workflow that includes itself.
const WORKFLOWS_MAX: usize = 50;

/// Adds workflows to a draft.
pub struct Workflows<'a> {
    draft: &'a mut Draft,
    count: usize,
    retries: i64,
    /// Whether the workflow that is being added runs only after an action has failed.
    handles_error: bool,
    /// The `<global>` settings of that workflow and of those that call it.
    global: Vec<(String, Evaluated<String>)>,
}

/// Finds the local copy of the workflow that an `<app-path>` names.
pub fn find(app_path: Element<'_>, scope: &Scope) -> Evaluated<PathBuf> {
    // Only the end of the path counts, so its start need not have a value.
    let written = app_path.text();
    let path = scope.text(&written).unwrap_or(written);
    let file =
        if path.ends_with(".xml") { path } else { format!("{}/workflow.xml", path.trim_end_matches('/')) };
    let found = app_path.source.find(&file).filter(|found| *found != app_path.source.path);
    found.ok_or_else(|| format!("there is no copy of `{file}` nearby"))
}

impl<'a> Workflows<'a> {
    pub fn new(draft: &'a mut Draft) -> Self {
        Self { draft, count: 0, retries: 0, handles_error: false, global: Vec::new() }
    }

    /// Adds the workflow in a file.
    pub fn add(&mut self, path: &Path, mut scope: Scope) -> Evaluated<()> {
        self.count += 1;
        if self.count > WORKFLOWS_MAX {
            return Err(format!("there are more than {WORKFLOWS_MAX} sub-workflows, or one includes itself"));
        }
        let source = Source::read(path).map_err(chain)?;
        let document = xml::parse(&source).map_err(chain)?;
        let workflow = Element::root(&document, &source);
        if workflow.name() != "workflow-app" {
            return Err(format!("`{}` has no `<workflow-app>`", path.display()));
        }
        scope.add_defaults(defaults_beside(&source)?);
        scope.add_defaults(workflow.all("parameters").flat_map(Element::properties));
        for part in workflow.children().filter(|part| ["credentials", "info"].contains(&part.name())) {
            self.left_out(part);
        }
        let inherited = self.global.len();
        for global in workflow.all("global") {
            let settings = self.settings(global, &scope);
            self.global.extend(settings);
        }
        let nodes = Nodes::of(workflow)?;
        for node in nodes.in_order(&scope)? {
            let place = node.place();
            match node.name() {
                "action" => self.action(node, &nodes, &scope),
                "fork" => self.draft.note(&place, "the paths of the fork run one after another"),
                "decision" if nodes::decided(node, &scope).is_none() => {
                    self.draft.todo(&place, "a script cannot decide: it has the steps of all cases")
                }
                _ => {}
            }
        }
        self.global.truncate(inherited);
        Ok(())
    }

    fn action(&mut self, action: Element<'_>, nodes: &Nodes<'_>, scope: &Scope) {
        let name = action.attribute("name").unwrap_or_default();
        let added = action.children().next().ok_or_else(|| "it is empty".to_owned()).and_then(|body| {
            match body.name() {
                "sub-workflow" => self.sub_workflow(body, scope),
                "email" if self.handles_error => self.mail("on-failure", body, scope),
                "email" => self.mail("on-success", body, scope),
                _ if self.handles_error => Err("a run that has failed can only send notices".to_owned()),
                "hive" | "hive2" => self.hive(body, scope),
                // The output event has a note on its flag.
                "fs" if body.children().all(|command| writes_done_flag(command, scope)) => Ok(()),
                kind => Err(format!("a schedule runs SQL, and has nothing like `<{kind}>`")),
            }
        });
        if let Err(reason) = added {
            self.draft.add_gap(&action.place(), format!("the action `{name}` was left out: {reason}"));
        }
        if !self.handles_error
            && let Err(reason) =
                self.on_error(action, nodes, scope).and_then(|()| self.retries(action, scope))
        {
            self.draft.todo(&action.place(), reason);
        }
        action.all("info").for_each(|sla| self.left_out(sla));
    }

    /// Returns the settings in an action or in `<global>`. Of a whole site's `<job-xml>`, only the zone counts.
    fn settings(&mut self, parent: Element<'_>, scope: &Scope) -> Vec<(String, Evaluated<String>)> {
        parent.all("job-xml").for_each(|file| self.left_out(file));
        let zones = parent.all("job-xml").flat_map(|file| job_properties(file, scope));
        let zones = zones.filter(|(name, _)| hive::TIME_ZONES.contains(&name.as_str()));
        let settings = zones.chain(parent.all("configuration").flat_map(Element::properties));
        settings.map(|(name, value)| (name, scope.text(&value))).collect()
    }

    /// Returns how an action starts Hive.
    fn call(&mut self, hive: Element<'_>, scope: &Scope) -> Call {
        let (mut call, mut arguments) = (Call::of_hive(), Vec::new());
        for (name, value) in self.global.clone().into_iter().chain(self.settings(hive, scope)) {
            match value {
                Ok(value) => call.configure(&name, &value),
                Err(_) => call.todos.extend(hive::setting_problem(&name, "")),
            }
        }
        for part in hive.children() {
            match (part.name(), scope.text(&part.text())) {
                ("param", Ok(pair)) => arguments.extend(["--hivevar".to_owned(), pair]),
                ("argument", Ok(argument)) => arguments.push(argument),
                ("jdbc-url", Ok(url)) => call.connect(&url),
                (name @ ("param" | "argument" | "jdbc-url"), Err(reason)) => {
                    self.draft.todo(&part.place(), format!("`<{name}>` was left out: {reason}"));
                }
                ("prepare", _) if part.child("delete").is_some() => {
                    self.draft
                        .todo(&part.place(), "a script deletes no folders: write with INSERT OVERWRITE");
                }
                ("file" | "archive" | "launcher", _) => self.left_out(part),
                // The rest says where Hadoop is.
                _ => {}
            }
        }
        call.read(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        if !call.scripts.is_empty() {
            call.todos.push("a script among the `<argument>`s was left out".to_owned());
        }
        call
    }

    fn hive(&mut self, hive: Element<'_>, scope: &Scope) -> Evaluated<()> {
        let call = self.call(hive, scope);
        self.draft.begin_session(&call, &hive.place());
        let mut parameters = call.parameters.unwrap_or_default();
        if let Some(query) = hive.child("query") {
            // Oozie fills in its own expressions first. They become parameters, so that one pass does both.
            let text = query.text();
            for (name, _) in text.split("${").skip(1).filter_map(|rest| rest.split_once('}')) {
                if !parameters.contains_key(name.trim_start_matches("hivevar:")) {
                    parameters.insert(name.to_owned(), scope.text(&format!("${{{name}}}"))?);
                }
            }
            self.draft.add_sql(hive.source, query.line(), &text, Some(&parameters));
            return Ok(());
        }
        let path = scope.text(&hive.child("script").ok_or("it has no `<script>` or `<query>`")?.text())?;
        // What follows `#` names a link in the container.
        let path = path.split('#').next().unwrap_or_default();
        let found = hive.source.find(path).ok_or_else(|| format!("there is no copy of `{path}` nearby"))?;
        let script = Source::read(&found).map_err(chain)?;
        self.draft.add_sql(&script, 1, &script.text, Some(&parameters));
        Ok(())
    }

    fn sub_workflow(&mut self, call: Element<'_>, scope: &Scope) -> Evaluated<()> {
        let path = find(call.child("app-path").ok_or("it has no `<app-path>`")?, scope)?;
        let mut inner = match call.child("propagate-configuration") {
            Some(_) => scope.clone(),
            None => Scope::default(),
        };
        inner.done_flags.clone_from(&scope.done_flags);
        inner.pass("user.name", scope.text("${wf:user()}"));
        for (name, value) in call.all("configuration").flat_map(Element::properties) {
            inner.pass(&name, scope.text(&value));
        }
        self.add(&path, inner)
    }

    fn mail(&mut self, key: &str, email: Element<'_>, scope: &Scope) -> Evaluated<()> {
        for addresses in email.children().filter(|part| ["to", "cc", "bcc"].contains(&part.name())) {
            self.draft.mail(key, &scope.text(&addresses.text())?, &addresses.place());
        }
        self.draft
            .note(&email.place(), "the mail is sent when the run ends, with the cluster's subject and text");
        Ok(())
    }

    /// Follows an action's `<error>`, which can lead to the end directly or by way of one mail or of a
    /// sub-workflow that sends mail.
    fn on_error(&mut self, action: Element<'_>, nodes: &Nodes<'_>, scope: &Scope) -> Evaluated<()> {
        let after = |node: Element<'_>, outcome| {
            nodes.get(node.child(outcome).ok_or(format!("an action has no `<{outcome}>`"))?.required("to")?)
        };
        let mut next = after(action, "error")?;
        if let Some(email) = next.child("email") {
            self.mail("on-failure", email, scope)?;
            next = after(next, "ok")?;
        } else if let Some(call) = next.child("sub-workflow")
            && ["kill", "end"].contains(&after(next, "ok")?.name())
        {
            // Most actions share one such sub-workflow, so it does not count again for each.
            let count = self.count;
            self.handles_error = true;
            let added = self.sub_workflow(call, scope);
            (self.handles_error, self.count) = (false, count);
            added?;
            next = after(next, "ok")?;
        }
        match (next.name(), next.attribute("name").unwrap_or_default()) {
            ("kill", _) => {}
            ("end", _) => self.draft.note(&action.place(), "a failure of this action now fails the run"),
            (_, name) => return Err(format!("a failure ends the run, so it does not go on to `{name}`")),
        }
        Ok(())
    }

    /// A schedule has one number of retries, so the action with the most decides.
    fn retries(&mut self, action: Element<'_>, scope: &Scope) -> Evaluated<()> {
        let number = |name| action.attribute(name).map(|text| scope.number(text)).transpose();
        if let Some(retries) = number("retry-max")?.filter(|retries| *retries > self.retries) {
            self.retries = retries;
            self.draft.set("retries", retries.to_string());
            // Oozie's default is ten minutes.
            self.draft.set("retry-delay", format!("{} min", number("retry-interval")?.unwrap_or(10)));
            self.draft.note(&action.place(), "retries apply to the whole run, not to this action alone");
        }
        Ok(())
    }

    fn left_out(&mut self, part: Element<'_>) {
        let name = if part.name() == "info" { "sla:info" } else { part.name() };
        self.draft.note(&part.place(), format!("`<{name}>` was left out"));
    }
}

fn writes_done_flag(command: Element<'_>, scope: &Scope) -> bool {
    let path = command.attribute("path").and_then(|path| scope.text(path).ok());
    command.name() == "touchz" && path.is_some_and(|path| scope.done_flags.contains(&path))
}

/// Returns the properties in a copy of a file that `<job-xml>` names. There are none if there is no copy.
fn job_properties(job_xml: Element<'_>, scope: &Scope) -> Vec<(String, String)> {
    let path = scope.text(&job_xml.text()).ok().and_then(|path| job_xml.source.find(&path));
    path.and_then(|path| properties_in(&path).ok()).unwrap_or_default()
}

/// Returns the properties of the `config-default.xml` that may lie beside a workflow.
fn defaults_beside(workflow: &Source) -> Evaluated<Vec<(String, String)>> {
    let path = workflow.folder().join("config-default.xml");
    if path.is_file() { properties_in(&path) } else { Ok(Vec::new()) }
}

fn properties_in(path: &Path) -> Evaluated<Vec<(String, String)>> {
    let source = Source::read(path).map_err(chain)?;
    let document = xml::parse(&source).map_err(chain)?;
    Ok(Element::root(&document, &source).properties().collect())
}

fn chain(error: anyhow::Error) -> String {
    format!("{error:#}")
}
