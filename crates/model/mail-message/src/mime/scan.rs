//! Finds the parts of a message in one pass over its lines, without recursion.

use memchr::{memchr_iter, memmem, memrchr};

use super::boundary::{Boundary, Delimiter, delimited};
use super::content::{Content, MediaType, parse_content};
use super::part::{Node, PartKind, Revision, TransferEncoding};
use crate::header::field::{is_blank, line_len};
use crate::limits::{BOUNDARY_BYTES_MAX, DEPTH_MAX, HEADER_PARSE_BYTES_MAX, PARTS_MAX};
use crate::source::{MessageSource, Window};
use crate::span::{Span, position};

/// The line prefix needed to recognise a delimiter: the boundary plus two hyphens on each side.
const DELIMITER_BYTES_MAX: usize = BOUNDARY_BYTES_MAX + 4;

/// Returns the part tree of `message`; the first node is the message itself.
///
/// The message is at most [`crate::limits::MESSAGE_BYTES_MAX`] long.
pub(crate) fn scan(message: MessageSource<'_>, revision: Revision) -> Vec<Node> {
    let mut scanner = Scanner {
        message,
        revision,
        window: Window::new(message),
        at: 0,
        lines: 0,
        ending: 0,
        nodes: Vec::new(),
        open: Vec::new(),
    };
    scanner.entity(false);
    while scanner.at < message.len() {
        scanner.body_lines();
    }
    let end = Mark { at: scanner.at, lines: scanner.lines };
    scanner.close_from(0, end);
    scanner.nodes
}

/// An offset in the message and the number of line endings before it.
#[derive(Debug, Clone, Copy)]
struct Mark {
    at: usize,
    lines: u32,
}

/// A node whose end has not been found.
struct Open {
    node: usize,
    body: Mark,
    /// The boundary, until its closing delimiter is seen.
    boundary: Option<Boundary>,
}

struct Scanner<'m> {
    message: MessageSource<'m>,
    revision: Revision,
    window: Window<'m>,
    at: usize,
    lines: u32,
    /// The length of the previous line's ending.
    ending: usize,
    nodes: Vec<Node>,
    /// The nodes that contain the current line, outermost first.
    open: Vec<Open>,
}

impl<'m> Scanner<'m> {
    /// Reads a header and opens the part, and the message inside when it is one.
    fn entity(&mut self, in_digest: bool) {
        let mut in_digest = in_digest;
        loop {
            let kind = self.open_part(in_digest);
            if kind != PartKind::Message {
                return;
            }
            in_digest = false;
        }
    }

    fn open_part(&mut self, in_digest: bool) -> PartKind {
        let start = self.at;
        let is_cut = self.header();
        let header = Span::between(start, self.at);
        let content = parse_content(&self.message.start_of(header, HEADER_PARSE_BYTES_MAX));
        let kind = self.kind(&content, in_digest);
        let boundary = content
            .media_type
            .as_ref()
            .and_then(MediaType::boundary)
            .map(|boundary| Boundary::new(&boundary));
        let parent = self.open.last().map(|open| open.node);
        let node = self.nodes.len();
        if let Some(parent) = parent.and_then(|at| self.nodes.get_mut(at)) {
            parent.children.push(node);
        }
        self.nodes.push(Node {
            kind,
            header,
            body: Span::default(),
            lines: 0,
            content,
            children: Vec::new(),
        });
        // A delimiter that truncated the header belongs to an enclosing part, even if this part declares the same
        // boundary.
        let boundary = if kind == PartKind::Multipart && !is_cut { boundary } else { None };
        self.open.push(Open { node, body: self.here(), boundary });
        kind
    }

    /// Decides what a part is; beyond the limits everything is a leaf.
    fn kind(&self, content: &Content, in_digest: bool) -> PartKind {
        let full = self.open.len() >= DEPTH_MAX || self.nodes.len() + 1 >= PARTS_MAX;
        // RFC 6532 §3.7 allows it to be encoded, in which case its parts have no offsets in the message.
        let is_plain = self.revision == Revision::Rev2 && content.encoding() == TransferEncoding::Identity;
        match &content.media_type {
            _ if full => PartKind::Leaf,
            Some(media_type) if media_type.is_multipart() => PartKind::Multipart,
            Some(media_type) if media_type.is("message", "rfc822") => PartKind::Message,
            Some(media_type) if media_type.is_global() && is_plain => PartKind::Message,
            None if in_digest && !content.has_type => PartKind::Message,
            _ => PartKind::Leaf,
        }
    }

    /// Skips the header and its blank line. Returns whether a delimiter of an enclosing part ended it early.
    fn header(&mut self) -> bool {
        while self.at < self.message.len() {
            if self.delimiter().is_some() {
                return true;
            }
            let blank = is_blank(self.line_start());
            self.next_line();
            if blank {
                break;
            }
        }
        false
    }

    /// Handles a delimiter line, or skips ordinary body lines.
    fn body_lines(&mut self) {
        // At the part limit, the last part absorbs the rest.
        let is_full = self.nodes.len() >= PARTS_MAX;
        let found = self.delimiter().filter(|(_, delimiter)| !is_full || *delimiter == Delimiter::Last);
        let Some((level, delimiter)) = found else {
            self.next_lines();
            return;
        };
        self.close_from(level + 1, self.before_line_ending());
        let ended = self.next_line();
        let Some(open) = self.open.get_mut(level) else {
            return;
        };
        match delimiter {
            Delimiter::Last => open.boundary = None,
            // `delimiter transport-padding CRLF body-part`: no part without the CRLF (RFC 2046 §5.1.1).
            Delimiter::Next if ended => {
                let node = open.node;
                let in_digest = self.nodes.get(node).is_some_and(is_digest);
                self.entity(in_digest);
            }
            Delimiter::Next => {}
        }
    }

    fn delimiter(&mut self) -> Option<(usize, Delimiter)> {
        let start = self.window.from(self.at, DELIMITER_BYTES_MAX);
        if !start.starts_with(b"--") {
            return None;
        }
        let start = start.get(..DELIMITER_BYTES_MAX).unwrap_or(start);
        let line = start.get(..line_len(start)).unwrap_or(start);
        let boundaries =
            self.open.iter().enumerate().filter_map(|(level, open)| Some((level, open.boundary.as_ref()?)));
        delimited(line, boundaries)
    }

    /// Returns the position before the preceding line ending, which belongs to the delimiter (RFC 2046 §5.1.1).
    fn before_line_ending(&self) -> Mark {
        match self.ending {
            0 => self.here(),
            ending => Mark { at: self.at - ending, lines: self.lines.saturating_sub(1) },
        }
    }

    /// Closes all open nodes from this level inwards.
    fn close_from(&mut self, level: usize, end: Mark) {
        for open in self.open.drain(level.min(self.open.len())..) {
            if let Some(node) = self.nodes.get_mut(open.node) {
                // A delimiter directly after a header takes the header's line ending.
                let end_at = position(end.at);
                node.header = Span::new(node.header.start().min(end_at), node.header.end().min(end_at));
                node.body = Span::between(open.body.at.min(end.at), end.at);
                node.lines = end.lines.saturating_sub(open.body.lines);
            }
        }
    }

    fn here(&self) -> Mark {
        Mark { at: self.at, lines: self.lines }
    }

    /// Returns the input from here, at least enough to recognise a delimiter.
    fn line_start(&mut self) -> &[u8] {
        self.window.from(self.at, DELIMITER_BYTES_MAX)
    }

    /// Skips a line and any following ones that cannot be delimiters.
    fn next_lines(&mut self) {
        let rest = self.window.from(self.at, 1);
        let last_ending = memmem::find(rest, b"\n--").or_else(|| memrchr(b'\n', rest));
        let Some(lines) = last_ending.and_then(|at| rest.get(..=at)) else {
            self.next_line();
            return;
        };
        self.at += lines.len();
        self.ending = if lines.ends_with(b"\r\n") { 2 } else { 1 };
        self.lines += position(memchr_iter(b'\n', lines).count());
    }

    /// Skips a line and returns whether it had a line ending.
    fn next_line(&mut self) -> bool {
        let mut before = None;
        loop {
            let rest = self.window.from(self.at, 1);
            let piece = rest.get(..line_len(rest)).unwrap_or(rest);
            if piece.is_empty() {
                // The message is shorter than its declared length.
                self.at = self.message.len();
                self.ending = 0;
                return false;
            }
            self.at += piece.len();
            if let Some(line) = piece.strip_suffix(b"\n") {
                let cr = line.last().copied().or(before) == Some(b'\r');
                self.ending = 1 + usize::from(cr);
                self.lines += 1;
                return true;
            }
            before = piece.last().copied();
        }
    }
}

fn is_digest(node: &Node) -> bool {
    node.content.media_type.as_ref().is_some_and(|media_type| media_type.is("multipart", "digest"))
}
