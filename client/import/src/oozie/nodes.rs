//! Puts the nodes of a workflow into an order in which a script can run them.

use std::collections::BTreeMap;

use super::{scope::Scope, xml::Element};

/// The nodes of a workflow by name.
pub struct Nodes<'a> {
    start: &'a str,
    by_name: BTreeMap<&'a str, Element<'a>>,
}

impl<'a> Nodes<'a> {
    pub fn of(workflow: Element<'a>) -> Result<Self, String> {
        let start = workflow.child("start").ok_or("the workflow has no `<start>`")?.required("to")?;
        let by_name = workflow.children().filter_map(|node| Some((node.attribute("name")?, node))).collect();
        Ok(Self { start, by_name })
    }

    pub fn get(&self, name: &str) -> Result<Element<'a>, String> {
        self.by_name.get(name).copied().ok_or_else(|| format!("the workflow has no node `{name}`"))
    }

    /// Returns the nodes that are reached if no action fails, each after all that lead to it.
    pub fn in_order(&self, scope: &Scope) -> Result<Vec<Element<'a>>, String> {
        let mut entries = BTreeMap::from([(self.start, 0_usize)]);
        let mut unvisited = vec![self.start];
        while let Some(name) = unvisited.pop() {
            for next in successors(self.get(name)?, scope) {
                if !entries.contains_key(next) {
                    unvisited.push(next);
                }
                *entries.entry(next).or_default() += 1;
            }
        }
        let mut ordered = Vec::new();
        let mut ready = Vec::from_iter(Some(self.start).filter(|start| entries[start] == 0));
        while let Some(name) = ready.pop() {
            let node = self.get(name)?;
            ordered.push(node);
            for next in successors(node, scope).into_iter().rev() {
                let waiting = entries.entry(next).or_default();
                *waiting -= 1;
                ready.extend(Some(next).filter(|_| *waiting == 0));
            }
        }
        match entries.iter().find(|(_, waiting)| **waiting > 0) {
            Some((name, _)) => Err(format!("the workflow has a cycle that leads to `{name}`")),
            None => Ok(ordered),
        }
    }
}

/// Returns the node that a decision leads to, if that is the same in every run.
pub fn decided<'a>(decision: Element<'a>, scope: &Scope) -> Option<&'a str> {
    for case in decision.all("switch").flat_map(Element::children) {
        if case.name() == "default" || scope.text(&case.text()).ok()?.parse::<bool>().ok()? {
            return case.attribute("to");
        }
    }
    None
}

fn successors<'a>(node: Element<'a>, scope: &Scope) -> Vec<&'a str> {
    match node.name() {
        "action" => node.all("ok").filter_map(|ok| ok.attribute("to")).collect(),
        "fork" => node.all("path").filter_map(|path| path.attribute("start")).collect(),
        "decision" if let Some(next) = decided(node, scope) => vec![next],
        "decision" => {
            node.all("switch").flat_map(Element::children).filter_map(|case| case.attribute("to")).collect()
        }
        _ => node.attribute("to").into_iter().collect(),
    }
}
