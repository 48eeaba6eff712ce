//! Reads Oozie's XML by local names, because the namespaces change with each version of its schemas.

use anyhow::{Context as _, Result};
use roxmltree::{Document, Node};

use super::super::source::Source;

/// The XML parser recurses for each level, and Oozie's files have fewer than ten.
const DEPTH_MAX: usize = 64;

/// Parses a file. A DTD is refused, so no entity is expanded.
pub fn parse(source: &Source) -> Result<Document<'_>> {
    let invalid = || format!("`{}` is not valid XML", source.path.display());
    anyhow::ensure!(depth(&source.text) <= DEPTH_MAX, "{}: it nests too deeply", invalid());
    Document::parse(&source.text).with_context(invalid)
}

/// Estimates how deeply the elements nest, without parsing them.
fn depth(text: &str) -> usize {
    let tags = text.split('<').skip(1).filter_map(|rest| Some(rest.split_once('>')?.0));
    let depths = tags.scan(0_usize, |depth, tag| {
        if tag.starts_with('/') {
            *depth = depth.saturating_sub(1);
        } else if !tag.starts_with(['!', '?']) && !tag.ends_with('/') {
            *depth += 1;
        }
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

/// An element, and the file that it stands in.
#[derive(Clone, Copy)]
pub struct Element<'a> {
    node: Node<'a, 'a>,
    pub source: &'a Source,
}

impl<'a> Element<'a> {
    /// Returns the outermost element.
    pub fn root(document: &'a Document<'a>, source: &'a Source) -> Self {
        Self { node: document.root_element(), source }
    }

    pub fn name(self) -> &'a str {
        self.node.tag_name().name()
    }

    pub fn attribute(self, name: &str) -> Option<&'a str> {
        self.node.attribute(name)
    }

    /// Returns an attribute that Oozie requires.
    pub fn required(self, name: &str) -> Result<&'a str, String> {
        self.attribute(name).ok_or_else(|| format!("`<{}>` has no `{name}`", self.name()))
    }

    pub fn children(self) -> impl Iterator<Item = Element<'a>> {
        self.node.children().filter(Node::is_element).map(move |node| Element { node, ..self })
    }

    /// Returns the children with this name.
    pub fn all(self, name: &'a str) -> impl Iterator<Item = Element<'a>> {
        self.children().filter(move |child| child.name() == name)
    }

    /// Returns the first child with this name.
    pub fn child(self, name: &'a str) -> Option<Element<'a>> {
        self.all(name).next()
    }

    /// Returns the text inside, without comments and surrounding whitespace.
    pub fn text(self) -> String {
        let texts = self.node.children().filter(Node::is_text).filter_map(|node| node.text());
        texts.collect::<String>().trim().to_owned()
    }

    /// Returns the name and value of each `<property>` inside that has both.
    pub fn properties(self) -> impl Iterator<Item = (String, String)> {
        self.all("property")
            .filter_map(|entry| Some((entry.child("name")?.text(), entry.child("value")?.text())))
    }

    pub fn line(self) -> usize {
        self.node.document().text_pos_at(self.node.range().start).row as usize
    }

    /// Names the element's file and line for a note.
    pub fn place(self) -> String {
        self.source.place(self.line())
    }
}
