//! Which parts of a message a preview may come from.

use crate::header::parameter::{Parameter, parameter};
use crate::mime::part::{Node, PartKind};

/// How the text of a part is extracted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Plain,
    Html,
}

/// Returns the parts that a client displays as text, best first: the body in reading order, then inline files and
/// forwarded messages.
pub(super) fn readable_parts(nodes: &[Node]) -> Vec<(&Node, Format)> {
    let mut found = Vec::new();
    if let Some(root) = nodes.first() {
        collect(nodes, root, false, &mut found);
    }
    found.sort_by_key(|(is_enclosed, _)| *is_enclosed);
    found.into_iter().map(|(_, part)| part).collect()
}

/// Appends the readable parts below `node`, each with whether it is enclosed in the message rather than its body.
fn collect<'n>(
    nodes: &'n [Node],
    node: &'n Node,
    is_enclosed: bool,
    found: &mut Vec<(bool, (&'n Node, Format))>,
) {
    let disposition = node.content.disposition.as_ref();
    let is_attachment =
        disposition.is_some_and(|disposition| disposition.kind.eq_ignore_ascii_case(b"attachment"));
    if node.kind == PartKind::Leaf {
        let is_file = disposition.is_some_and(|disposition| disposition.parameters.iter().any(is_file_name));
        if !is_attachment && let Some(format) = format(node) {
            found.push((is_enclosed || is_file, (node, format)));
        }
        return;
    }
    let mut children: Vec<&Node> = node.children.iter().filter_map(|child| nodes.get(*child)).collect();
    if is(node, "multipart", "alternative") {
        // The plain version is the sender's own rendering of the text (RFC 2046 §5.1.4).
        children.sort_by_key(|child| format(child) != Some(Format::Plain));
    } else if is(node, "multipart", "related") {
        // `start` names the root part (RFC 2387 §3.2).
        let start = parameter(node.content.parameters(), "start");
        children.sort_by_key(|child| {
            start.is_none() || child.content.id.as_deref().map(<[u8]>::trim_ascii) != start
        });
    }
    let is_enclosed = is_enclosed || is_attachment || node.kind == PartKind::Message;
    for child in children {
        collect(nodes, child, is_enclosed, found);
    }
}

fn is_file_name(parameter: &Parameter) -> bool {
    parameter.name.to_ascii_lowercase().starts_with(b"filename")
}

fn is(node: &Node, main: &str, sub: &str) -> bool {
    node.content.media_type.as_ref().is_some_and(|media_type| media_type.is(main, sub))
}

/// Returns the format of a text part; `None` for other parts and for machine-readable text.
fn format(node: &Node) -> Option<Format> {
    const DATA: [&str; 13] = [
        "calendar",
        "x-vcalendar",
        "vcard",
        "x-vcard",
        "directory",
        "rfc822-headers",
        "css",
        "csv",
        "xml",
        "rtf",
        "javascript",
        "x-amp-html",
        "watch-html",
    ];
    let is_any = |subtypes: &[&str]| subtypes.iter().any(|sub| is(node, "text", sub));
    if is_any(&["html", "enriched", "richtext"]) {
        return Some(Format::Html);
    }
    // An unknown subtype is displayed as plain text (RFC 2046 §4.1.4).
    (node.kind == PartKind::Leaf && node.is_text() && !is_any(&DATA)).then_some(Format::Plain)
}
