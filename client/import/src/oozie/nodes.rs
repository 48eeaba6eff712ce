//! Finds where the paths of a workflow's forks and decisions meet again, so that a script can nest them.

use std::collections::BTreeMap;

use super::{scope::Scope, value::Evaluated, xml::Element};

/// The nodes of a workflow by name.
pub struct Nodes<'a> {
    pub start: &'a str,
    by_name: BTreeMap<&'a str, Element<'a>>,
    /// For each node that can lead to `<end>`, the first later node that all such paths share.
    post_dominators: BTreeMap<&'a str, &'a str>,
}

impl<'a> Nodes<'a> {
    pub fn of(workflow: Element<'a>, scope: &Scope) -> Result<Self, String> {
        let start = workflow.child("start").ok_or("the workflow has no `<start>`")?.required("to")?;
        let by_name = workflow.children().filter_map(|node| Some((node.attribute("name")?, node))).collect();
        let mut nodes = Self { start, by_name, post_dominators: BTreeMap::new() };
        nodes.find_post_dominators(scope)?;
        Ok(nodes)
    }

    /// Returns the node at which the paths from `name` meet. There is none if all lead to a `<kill>`.
    pub fn post_dominator(&self, name: &str) -> Option<&'a str> {
        self.post_dominators.get(name).copied()
    }

    fn find_post_dominators(&mut self, scope: &Scope) -> Evaluated<()> {
        let ordered = self.in_order(scope)?;
        if ordered.iter().filter(|node| node.name() == "end").count() > 1 {
            return Err("the workflow has more than one `<end>`".to_owned());
        }
        let mut ranks = BTreeMap::new();
        for (rank, node) in ordered.into_iter().enumerate().rev() {
            let name = node.required("name")?;
            ranks.insert(name, rank);
            let found = &self.post_dominators;
            let successors = successors(node, scope).into_iter().filter(|next| found.contains_key(next));
            let shared = successors.reduce(|mut left, mut right| {
                while left != right {
                    let earlier = if ranks[left] < ranks[right] { &mut left } else { &mut right };
                    *earlier = found[*earlier];
                }
                left
            });
            let shared = if node.name() == "end" { Some(name) } else { shared };
            self.post_dominators.extend(shared.map(|shared| (name, shared)));
        }
        Ok(())
    }

    pub fn get(&self, name: &str) -> Result<Element<'a>, String> {
        self.by_name.get(name).copied().ok_or_else(|| format!("the workflow has no node `{name}`"))
    }

    /// Returns the nodes that are reached if no action fails, each after all that lead to it.
    fn in_order(&self, scope: &Scope) -> Result<Vec<Element<'a>>, String> {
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
                ready.extend((*waiting == 0).then_some(next));
            }
        }
        match entries.iter().find(|(_, waiting)| **waiting > 0) {
            Some((name, _)) => Err(format!("the workflow has a cycle that leads to `{name}`")),
            None => Ok(ordered),
        }
    }
}

/// A decision without the cases that no run takes.
pub struct Decision<'a> {
    /// The SQL of each condition, and the node that it leads to.
    pub cases: Vec<(Evaluated<String>, &'a str)>,
    pub default: &'a str,
}

impl<'a> Decision<'a> {
    pub fn of(decision: Element<'a>, scope: &Scope) -> Evaluated<Self> {
        let mut cases = Vec::new();
        for case in decision.all("switch").flat_map(Element::children) {
            let to = case.required("to")?;
            let value = scope.value(&case.text());
            let truth = value.as_ref().ok().and_then(|value| value.truth());
            if case.name() == "default" || truth == Some(true) {
                return Ok(Self { cases, default: to });
            }
            if truth.is_none() {
                cases.push((value.and_then(|value| value.condition()), to));
            }
        }
        Err("a decision has no `<default>`".to_owned())
    }
}

fn successors<'a>(node: Element<'a>, scope: &Scope) -> Vec<&'a str> {
    match node.name() {
        "action" => node.all("ok").filter_map(|ok| ok.attribute("to")).collect(),
        "fork" => node.all("path").filter_map(|path| path.attribute("start")).collect(),
        "decision" if let Ok(Decision { cases, default }) = Decision::of(node, scope) => {
            cases.into_iter().map(|(_, to)| to).chain([default]).collect()
        }
        "join" => node.attribute("to").into_iter().collect(),
        _ => Vec::new(),
    }
}
