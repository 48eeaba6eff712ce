//! Reads what was submitted to Oozie: a coordinator, or a bundle that starts several with properties of their own.

use std::{collections::BTreeSet, path::PathBuf};

use anyhow::{Result, anyhow, bail, ensure};
use thalweg_scheduler::clock::Timestamp;

use super::{
    super::{draft::Imported, source::Source},
    coordinator, properties,
    scope::Scope,
    xml::{self, Element},
};

/// What a coordinator or a bundle was submitted with.
#[derive(Debug, Default)]
pub struct Job {
    /// Its `job.properties`.
    pub properties: Option<Source>,
    /// Properties that override those.
    pub overrides: Vec<(String, String)>,
    /// The workflow, if it is not where `<app-path>` suggests.
    pub workflow: Option<PathBuf>,
}

/// Imports a coordinator, or those of a bundle. Fails if the file is neither, or if the times cannot be read.
pub fn import(source: &Source, job: &Job, now: Timestamp) -> Result<Vec<Imported>> {
    let mut scope = Scope::default();
    // The first value of a property holds, so the later lines of a file go first.
    let written = job.properties.iter().flat_map(|file| properties::parse(&file.text));
    scope.add_defaults(written.chain(job.overrides.iter().cloned()).rev());
    let document = xml::parse(source)?;
    let bundle = Element::root(&document, source);
    if bundle.name() != "bundle-app" {
        return Ok(vec![coordinator::import(source, None, scope, job.workflow.as_deref(), now)?.finish(now)]);
    }
    scope.add_defaults(bundle.all("parameters").flat_map(Element::properties));
    let (mut names, mut imported) = (BTreeSet::new(), Vec::new());
    for entry in bundle.all("coordinator") {
        let place = entry.place();
        let text = |text: &str| scope.text(text).map_err(|reason| anyhow!("{place}: {reason}"));
        let path = text(&entry.child("app-path").map(Element::text).unwrap_or_default())?;
        let file = if path.ends_with(".xml") {
            path
        } else {
            format!("{}/coordinator.xml", path.trim_end_matches('/'))
        };
        let Some(found) = source.find(&file) else { bail!("{place}: there is no copy of `{file}` nearby") };
        let mut inner = scope.clone();
        for (name, value) in entry.all("configuration").flat_map(Element::properties) {
            inner.pass(&name, scope.text(&value));
        }
        let name = entry.attribute("name");
        let mut draft =
            coordinator::import(&Source::read(&found)?, name, inner, job.workflow.as_deref(), now)?;
        if entry.attribute("enabled").map(text).transpose()?.is_some_and(|enabled| enabled == "false") {
            draft.todo(&place, "the bundle has disabled this coordinator");
        }
        draft.take_name(&mut names);
        imported.push(draft.finish(now));
    }
    ensure!(!imported.is_empty(), "`{}` has no coordinators", source.path.display());
    Ok(imported)
}
