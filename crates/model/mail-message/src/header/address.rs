//! Lenient address list parser (RFC 5322 §3.4, §4.4).

mod words;

use super::lexer::{Lexer, Malformed, is_atext};
use crate::limits::ADDRESSES_MAX;

/// One element of an address list, flat as ENVELOPE lists it (RFC 3501 §7.4.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Address {
    Mailbox(Mailbox),
    GroupStart(Vec<u8>),
    GroupEnd,
}

/// A mailbox. Empty `local` and `domain` mean that the message has none.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Mailbox {
    pub name: Option<Vec<u8>>,
    pub route: Option<Vec<u8>>,
    pub local: Vec<u8>,
    pub domain: Vec<u8>,
}

impl Mailbox {
    /// Returns whether the domain is missing or unparsable.
    pub fn is_broken(&self) -> bool {
        self.domain.is_empty() || self.domain == BROKEN_DOMAIN
    }
}

/// Placeholder for the domain of a malformed `angle-addr`.
const BROKEN_DOMAIN: &[u8] = b"SYNTAX_ERROR";
/// Placeholder for an unparsable source route.
const BROKEN_ROUTE: &[u8] = b"INVALID_ROUTE";

/// How much of a field is parsed again after unclosed quotes and comments, so that the time stays linear.
const REREAD_BYTES_MAX: usize = 64 << 10;

/// Whether input remains after an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    /// More input follows.
    More,
    /// The input is exhausted.
    End,
}

/// The result of one parsing step.
type Step = Result<Flow, Malformed>;

/// Appends the addresses of a folded field body to `list`, up to [`ADDRESSES_MAX`] in total.
///
/// A malformed element is kept as far as it was parsed and ends the list, because the start of the next element is
/// unknown.
pub(crate) fn parse_addresses(body: &[u8], list: &mut Vec<Address>) {
    let mut parser = Parser { lexer: Lexer::new(body), list, recovers: false, reread_bytes: 0 };
    parser.address_list();
}

/// Like [`parse_addresses`], but for lists as people type them. A semicolon separates like a comma, and a malformed address in
/// angle brackets becomes a local part, after which the list continues. Summaries cannot use this, because stored ones would differ.
pub(crate) fn parse_typed_addresses(body: &[u8], list: &mut Vec<Address>) {
    let mut parser = Parser { lexer: Lexer::new(body), list, recovers: true, reread_bytes: 0 };
    parser.address_list();
}

struct Parser<'a, 'l> {
    lexer: Lexer<'a>,
    list: &'l mut Vec<Address>,
    recovers: bool,
    reread_bytes: usize,
}

impl<'a> Parser<'a, '_> {
    /// `address-list = (address *("," address)) / obs-addr-list` (RFC 5322 §3.4)
    fn address_list(&mut self) {
        if self.space() != Ok(Flow::More) {
            return;
        }
        while self.list.len() < ADDRESSES_MAX {
            if self.address() == Ok(Flow::End)
                || !(self.lexer.eat(b',') || (self.recovers && self.lexer.eat(b';')))
            {
                return;
            }
            match self.space() {
                Ok(Flow::More) => {}
                Ok(Flow::End) => return,
                // Malformed input follows the comma.
                Err(Malformed) => return self.push(Address::Mailbox(Mailbox::default())),
            }
        }
    }

    /// `address = mailbox / group` (RFC 5322 §3.4)
    fn address(&mut self) -> Step {
        let start = self.lexer.clone();
        match self.group() {
            Ok(flow) => Ok(flow),
            Err(Malformed) => {
                self.lexer = start;
                self.mailbox()
            }
        }
    }

    /// `group = display-name ":" [group-list] ";" [CFWS]` (RFC 5322 §3.4)
    ///
    /// Fails only before the colon; after it, the group is emitted whatever follows.
    fn group(&mut self) -> Step {
        let mut name = Vec::new();
        let flow = match self.lexer.peek() {
            Some(b':') => Flow::More,
            Some(b'.') => return Err(Malformed),
            _ => self.phrase(&mut name)?,
        };
        if flow == Flow::End || !self.lexer.eat(b':') {
            return Err(Malformed);
        }
        self.push(Address::GroupStart(name));
        let flow = self.group_members();
        // Always close the group, or clients would treat the remaining addresses as members.
        self.list.push(Address::GroupEnd);
        Ok(flow)
    }

    fn group_members(&mut self) -> Flow {
        if self.space() != Ok(Flow::More) {
            return Flow::End;
        }
        if self.lexer.peek() != Some(b';') {
            while self.list.len() < ADDRESSES_MAX {
                let _kept_as_read = self.mailbox();
                if !self.lexer.eat(b',') {
                    break;
                }
                if self.space() != Ok(Flow::More) {
                    return Flow::End;
                }
            }
        }
        if self.lexer.eat(b';') { self.space().unwrap_or(Flow::End) } else { Flow::More }
    }

    /// `mailbox = name-addr / addr-spec` (RFC 5322 §3.4)
    fn mailbox(&mut self) -> Step {
        let start = self.lexer.clone();
        let mut mailbox = Mailbox::default();
        let step = match self.name_addr(&mut mailbox) {
            Ok(flow) => Ok(flow),
            Err(Malformed) => {
                let text = start.rest();
                self.lexer = start;
                mailbox = Mailbox::default();
                let step = self.addr_spec(&mut mailbox);
                let is_complete = step.is_ok() && matches!(self.lexer.peek(), None | Some(b',' | b';'));
                if self.recovers && mailbox.is_broken() && !is_complete {
                    self.unquoted_name(text, &mut mailbox).unwrap_or(step)
                } else {
                    step
                }
            }
        };
        self.push(Address::Mailbox(mailbox));
        step
    }

    /// `name-addr = [display-name] angle-addr` (RFC 5322 §3.4)
    fn name_addr(&mut self, mailbox: &mut Mailbox) -> Step {
        if self.lexer.peek() != Some(b'<') {
            let mut name = Vec::new();
            if self.lexer.peek() == Some(b'.')
                || self.phrase(&mut name)? == Flow::End
                || self.lexer.peek() != Some(b'<')
            {
                return Err(Malformed);
            }
            mailbox.name = (!name.is_empty()).then_some(name);
        }
        let start = self.lexer.rest();
        let step = self.angle_addr(mailbox);
        let is_unfinished = step.is_err() || mailbox.local.is_empty();
        if self.recovers && is_unfinished && self.unfinished_address(start, mailbox) {
            return Ok(self.space().unwrap_or(Flow::End));
        }
        match step {
            Ok(flow) => Ok(flow),
            // Only an address can follow "<", so keep what was parsed.
            Err(Malformed) => {
                mailbox.domain = BROKEN_DOMAIN.to_vec();
                Ok(if self.lexer.is_at_end() { Flow::End } else { Flow::More })
            }
        }
    }

    /// Reads `Shop [News] <news@example.net>`, whose name should have been quoted.
    fn unquoted_name(&mut self, text: &'a [u8], mailbox: &mut Mailbox) -> Option<Step> {
        let (name, address) = text.split_at_checked(memchr::memchr3(b'<', b',', b';', text)?)?;
        self.reread_bytes += address.len().saturating_sub(self.lexer.rest().len());
        if !address.starts_with(b"<") || self.reread_bytes > REREAD_BYTES_MAX {
            return None;
        }
        self.lexer = Lexer::new(address);
        *mailbox = Mailbox { name: Some(unescape(name)), ..Mailbox::default() };
        Some(self.name_addr(mailbox))
    }

    /// Takes the text in the brackets at `start` as it is, if they are closed on their line.
    fn unfinished_address(&mut self, start: &'a [u8], mailbox: &mut Mailbox) -> bool {
        let inside = start.get(1..).unwrap_or_default();
        let end = memchr::memchr3(b'>', b'<', b'\n', inside);
        let Some((text, [b'>', rest @ ..])) = end.and_then(|end| inside.split_at_checked(end)) else {
            return false;
        };
        self.reread_bytes += rest.len().saturating_sub(self.lexer.rest().len());
        if self.reread_bytes > REREAD_BYTES_MAX {
            return false;
        }
        mailbox.local = text.to_vec();
        mailbox.domain.clear();
        self.lexer = Lexer::new(rest);
        true
    }

    /// `angle-addr = [CFWS] "<" [obs-route] addr-spec ">" [CFWS]` (RFC 5322 §3.4, §4.4)
    fn angle_addr(&mut self, mailbox: &mut Mailbox) -> Step {
        self.lexer.bump();
        self.more()?;
        if self.lexer.peek() == Some(b'@') {
            mailbox.route = Some(self.route().unwrap_or_else(|Malformed| BROKEN_ROUTE.to_vec()));
        }
        if self.lexer.peek() != Some(b'>') {
            if self.local_part(&mut mailbox.local)? == Flow::End {
                return Err(Malformed);
            }
            if self.lexer.peek() == Some(b'@') {
                self.domain(&mut mailbox.domain)?;
            }
        }
        if !self.lexer.eat(b'>') {
            return Err(Malformed);
        }
        self.space()
    }

    /// `obs-route = obs-domain-list ":"` (RFC 5322 §4.4)
    fn route(&mut self) -> Result<Vec<u8>, Malformed> {
        let mut route = Vec::new();
        loop {
            route.push(b'@');
            if self.domain(&mut route)? == Flow::End {
                return Err(Malformed);
            }
            while self.lexer.eat(b',') {
                self.more()?;
            }
            if self.lexer.eat(b':') {
                self.more()?;
                return Ok(route);
            }
            if self.lexer.peek() != Some(b'@') {
                return Err(Malformed);
            }
            route.push(b',');
        }
    }

    /// `addr-spec = local-part "@" domain` (RFC 5322 §3.4.1)
    ///
    /// A trailing comment is the display name, as legacy clients wrote it (RFC 822 appendix A.1.3).
    fn addr_spec(&mut self, mailbox: &mut Mailbox) -> Step {
        self.lexer.take_comment();
        let start = self.lexer.clone();
        let mut step = self.local_part(&mut mailbox.local);
        let comment = self.lexer.take_comment();
        match self.lexer.peek() {
            Some(b'@') => step = self.domain(&mut mailbox.domain),
            // Words without an address are a name.
            Some(byte) if (comment.is_none() || step.is_err()) && (is_atext(byte) || byte == b'"') => {
                self.lexer = start;
                return self.name_alone(mailbox);
            }
            _ if step.is_ok() && comment.is_none() && start.peek() == Some(b'"') => {
                mailbox.name = Some(std::mem::take(&mut mailbox.local));
                return step;
            }
            _ => {}
        }
        let comment = self.lexer.take_comment().or(comment);
        mailbox.name = comment.filter(|comment| !comment.is_empty()).map(unescape);
        step
    }

    fn name_alone(&mut self, mailbox: &mut Mailbox) -> Step {
        let mut name = Vec::new();
        let step = self.phrase(&mut name);
        if step.is_err() {
            name.truncate(name.trim_ascii_end().len());
        }
        // A single word followed by unparsable input remains a local part.
        if step.is_ok() || name != mailbox.local {
            mailbox.local.clear();
            mailbox.name = Some(name);
        }
        step
    }

    fn push(&mut self, address: Address) {
        if self.list.len() < ADDRESSES_MAX {
            self.list.push(address);
        }
    }
}

/// Unescapes quoted pairs and unfolds a comment (RFC 5322 §3.2.2).
fn unescape(comment: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(comment.len());
    let mut escaped = false;
    for &byte in comment {
        match byte {
            b'\r' | b'\n' => {}
            b'\\' if !escaped => escaped = true,
            _ => {
                out.push(byte);
                escaped = false;
            }
        }
    }
    out
}

#[cfg(test)]
mod tests;
