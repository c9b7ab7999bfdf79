//! HTML to text, for previews, SEARCH and Sieve. It tokenizes as browsers do, in bounded memory, but builds no tree
//! and applies no style sheets.

use super::elements::{Kind, OpenElements};
use super::entity::{REFERENCE_BYTES_MAX, push_reference};

/// How much of a tag is examined, for its name and attributes.
const TAG_BYTES_MAX: usize = 2048;

/// Elements whose content is neither markup nor text, each with what ends it.
const RAW_ELEMENTS: [(&str, &str); 3] = [("script", "</script"), ("style", "</style"), ("title", "</title")];

/// Ends a line of the rendered text, which a line end in the source does not.
const LINE_SEPARATOR: char = '\u{2028}';

/// Inline style declarations that hide an element.
const HIDING_STYLES: [(&str, &str); 3] = [("display", "none"), ("visibility", "hidden"), ("opacity", "0")];

/// Appends the text of a whole HTML document, including hidden and quoted text.
pub(crate) fn strip_markup(html: &str, out: &mut String) {
    let mut filter = MarkupFilter::default();
    filter.push(html, out);
    filter.finish(out);
}

/// Returns an HTML document as plain text for a reader, with its lines and the targets of its links.
pub fn html_to_plain(html: &str) -> String {
    let mut text = String::new();
    let mut filter = MarkupFilter::new(Scope::Layout);
    filter.push(html, &mut text);
    filter.finish(&mut text);
    let collapse = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    let mut lines: Vec<_> = text.split(LINE_SEPARATOR).map(collapse).collect();
    lines.dedup_by(|line, previous| line.is_empty() && previous.is_empty());
    lines.join("\n").trim().to_owned()
}

/// Which text is extracted.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All text of the document.
    #[default]
    All,
    /// Only what the reader sees and has not read before: no hidden elements and no quoted replies.
    Fresh,
    /// All text, with a [`LINE_SEPARATOR`] between blocks, and its target after each link.
    Layout,
}

/// Extracts the text of HTML that arrives in pieces. The result does not depend on where they are cut.
#[derive(Debug, Default)]
pub(crate) struct MarkupFilter {
    scope: Scope,
    state: State,
    /// The unfinished tag or character reference.
    token: String,
    elements: OpenElements,
    /// The target of the open link, for [`Scope::Layout`].
    link: String,
}

#[derive(Debug, Default, Clone, Copy)]
enum State {
    #[default]
    Text,
    /// After `&`.
    Reference,
    /// After `<`.
    TagOpen,
    Tag,
    /// In a tag, after `=`.
    BeforeValue,
    /// In an attribute value that this quotation mark ends.
    Quoted(char),
    /// After `<!` or `<?`, up to `>`.
    Declaration,
    /// In a comment, after this many hyphens.
    Comment(usize),
    /// In a raw element, after this many bytes of its end tag.
    Raw(&'static str, usize),
}

impl MarkupFilter {
    pub(crate) fn new(scope: Scope) -> Self {
        Self { scope, ..Self::default() }
    }

    /// Appends the text that a piece completes.
    pub(crate) fn push(&mut self, html: &str, out: &mut String) {
        let mut rest = html;
        loop {
            let (run, tail) = rest.split_at(self.run_len(rest.as_bytes()));
            match self.state {
                State::Text if !self.elements.is_skipping() => out.push_str(run),
                State::Tag | State::Quoted(_) => self.keep(run),
                _ => {}
            }
            let mut characters = tail.chars();
            let Some(next) = characters.next() else {
                return;
            };
            self.state = self.step(next, out);
            rest = characters.as_str();
        }
    }

    /// Appends what the end of the document completes, and resets the filter.
    pub(crate) fn finish(&mut self, out: &mut String) {
        if matches!(self.state, State::Reference) {
            push_reference(&self.token, false, out);
        }
        *self = Self::new(self.scope);
    }

    /// Returns how many leading bytes cannot change the state.
    fn run_len(&self, html: &[u8]) -> usize {
        let end = match self.state {
            State::Text => memchr::memchr2(b'<', b'&', html),
            State::Tag => memchr::memchr2(b'>', b'=', html),
            State::Quoted(_) => memchr::memchr2(b'"', b'\'', html),
            State::Comment(0) => memchr::memchr(b'-', html),
            State::Raw(_, 0) => memchr::memchr(b'<', html),
            _ => Some(0),
        };
        end.unwrap_or(html.len())
    }

    fn step(&mut self, next: char, out: &mut String) -> State {
        match (self.state, next) {
            (State::Text, _) => self.text(next, out),
            (State::Reference, _) => self.reference(next, out),
            (State::TagOpen, '!' | '?') => self.kept(next, State::Declaration),
            (State::TagOpen, '/' | 'a'..='z' | 'A'..='Z') => self.kept(next, State::Tag),
            (State::TagOpen, _) => {
                if !self.elements.is_skipping() {
                    out.push('<');
                }
                self.text(next, out)
            }
            (State::Tag | State::BeforeValue, '>') => self.end_tag(out),
            (State::Tag, '=') => self.kept(next, State::BeforeValue),
            (State::BeforeValue, '"' | '\'') => self.kept(next, State::Quoted(next)),
            (State::BeforeValue, _) if next.is_ascii_whitespace() => State::BeforeValue,
            (State::Quoted(quote), _) if next != quote => self.kept(next, self.state),
            (State::Tag | State::BeforeValue | State::Quoted(_), _) => self.kept(next, State::Tag),
            (State::Declaration | State::Comment(2), '>') => State::Text,
            // The opening hyphens count, because `<!-->` is a whole comment.
            (State::Declaration, '-') if self.token == "!-" => State::Comment(2),
            (State::Declaration, _) => self.kept(next, State::Declaration),
            (State::Comment(hyphens), '-') => State::Comment(2.min(hyphens + 1)),
            (State::Comment(_), _) => State::Comment(0),
            (State::Raw(end, matched), _) => self.raw(end, matched, next),
        }
    }

    fn text(&mut self, next: char, out: &mut String) -> State {
        self.token.clear();
        match next {
            '<' => return State::TagOpen,
            _ if self.elements.is_skipping() => {}
            '&' => return State::Reference,
            _ => out.push(next),
        }
        State::Text
    }

    fn reference(&mut self, next: char, out: &mut String) -> State {
        if (next.is_ascii_alphanumeric() || next == '#') && self.token.len() < REFERENCE_BYTES_MAX {
            return self.kept(next, State::Reference);
        }
        push_reference(&self.token, next == ';', out);
        match next {
            ';' => State::Text,
            _ => self.text(next, out),
        }
    }

    fn raw(&mut self, end: &'static str, matched: usize, next: char) -> State {
        if !end.get(matched..).is_some_and(|rest| rest.starts_with(next.to_ascii_lowercase())) {
            return State::Raw(end, usize::from(next == '<'));
        }
        if matched + 1 < end.len() {
            return State::Raw(end, matched + 1);
        }
        self.token = end.trim_start_matches('<').to_owned();
        State::Tag
    }

    fn kept(&mut self, next: char, state: State) -> State {
        self.keep(next.encode_utf8(&mut [0; 4]));
        state
    }

    fn keep(&mut self, text: &str) {
        let free = TAG_BYTES_MAX.saturating_sub(self.token.len());
        if text.len() <= free {
            return self.token.push_str(text);
        }
        self.token.push_str(text.split_at(text.floor_char_boundary(free)).0);
        // Filled up, so that nothing later is appended to a truncated value.
        self.token.extend(std::iter::repeat_n(' ', TAG_BYTES_MAX - self.token.len()));
    }

    /// Notes the target at the start tag of a link, and appends it at the end tag unless the text has shown it.
    fn write_link(&mut self, out: &mut String) {
        let mut words = attributes(&self.token);
        match words.next() {
            Some(("a" | "A", _)) => {
                let target = words.find(|(name, _)| name.eq_ignore_ascii_case("href"));
                self.link.clear();
                strip_markup(target.unwrap_or_default().1, &mut self.link);
            }
            Some(("/a" | "/A", _)) => {
                let link = std::mem::take(&mut self.link);
                let target = link.trim_start_matches("mailto:");
                if !out.ends_with(target) {
                    out.extend([" <", target, ">"]);
                }
            }
            _ => {}
        }
    }

    fn end_tag(&mut self, out: &mut String) -> State {
        if self.scope == Scope::Layout && !self.elements.is_skipping() {
            self.write_link(out);
        }
        self.token.make_ascii_lowercase();
        let is_end = self.token.starts_with('/');
        let tag = self.token.trim_start_matches('/');
        let name_len = tag.find(|next: char| next.is_ascii_whitespace() || next == '/');
        let (name, attributes) = tag.split_at(name_len.unwrap_or(tag.len()));
        let has_content = !is_end && !attributes.ends_with('/');
        let kind = Kind::of(name);
        if is_end {
            self.elements.close(name, kind);
        } else {
            self.elements.close_implied(kind);
        }
        if kind.separates_words() && !self.elements.is_skipping() {
            out.push(if self.scope == Scope::Layout { LINE_SEPARATOR } else { ' ' });
        }
        if has_content && !kind.is_void() {
            match (kind, self.scope) {
                (Kind::Unrendered, _) => self.elements.open(name, kind, true),
                (_, Scope::Fresh) => self.elements.open(name, kind, is_hidden_or_quoted(attributes)),
                // Nothing else is skipped, so nothing else needs tracking.
                (_, Scope::All | Scope::Layout) => {}
            }
        }
        let raw = RAW_ELEMENTS.iter().find(|(raw, _)| has_content && *raw == name);
        raw.map_or(State::Text, |(_, end)| State::Raw(end, 0))
    }
}

/// Returns whether lower-case attributes hide an element, or mark it as the quoted part of a reply.
fn is_hidden_or_quoted(tag: &str) -> bool {
    attributes(tag).any(|(name, value)| match name {
        "hidden" => true,
        "style" => value.split(';').any(is_hiding_style),
        "type" => value == "cite",
        "class" => {
            value.split(' ').any(|class| ["gmail_quote", "yahoo_quoted", "protonmail_quote"].contains(&class))
        }
        _ => false,
    })
}

fn is_hiding_style(declaration: &str) -> bool {
    declaration.split_once(':').is_some_and(|(property, value)| {
        let value = value.trim().trim_end_matches("!important").trim_end();
        HIDING_STYLES.contains(&(property.trim(), value))
    })
}

/// Returns the names and values of the attributes in what follows the name of a tag.
pub(super) fn attributes(mut tag: &str) -> impl Iterator<Item = (&str, &str)> {
    std::iter::from_fn(move || next_attribute(&mut tag))
}

/// Takes the next attribute off the start of `rest`, and returns its name and value.
fn next_attribute<'t>(rest: &mut &'t str) -> Option<(&'t str, &'t str)> {
    let until =
        |text: &'t str, is_end: fn(char) -> bool| text.split_at(text.find(is_end).unwrap_or(text.len()));
    let text = Some(rest.trim_start()).filter(|text| !text.is_empty())?;
    let (name, tail) = until(text, |next| next.is_whitespace() || next == '=');
    let (value, tail) = match tail.trim_start().strip_prefix('=').map(str::trim_start) {
        None => ("", tail),
        Some(value) => match value.split_at_checked(1) {
            Some((quote @ ("\"" | "'"), quoted)) => quoted.split_once(quote).unwrap_or((quoted, "")),
            _ => until(value, char::is_whitespace),
        },
    };
    *rest = tail;
    Some((name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the text of the document as a whole and character by character.
    fn check_in(scope: Scope, html: &str, expected: &str) {
        let characters: Vec<String> = html.chars().map(String::from).collect();
        for pieces in [vec![html.to_owned()], characters] {
            let (mut filter, mut out) = (MarkupFilter::new(scope), String::new());
            pieces.iter().for_each(|piece| filter.push(piece, &mut out));
            filter.finish(&mut out);
            let words: Vec<&str> = out.split_whitespace().collect();
            assert_eq!(words.join(" "), expected, "{html} in {} pieces", pieces.len());
        }
    }

    fn check(html: &str, expected: &str) {
        check_in(Scope::All, html, expected);
        check_in(Scope::Fresh, html, expected);
    }

    #[test]
    fn character_references_are_decoded() {
        check("caf&eacute; 5&nbsp;&euro; &Omega;&hellip; &#x41;&#66;", "café 5 € Ω… AB");
        check("it&#146;s &#128512; &#xd800; &#0;", "it’s 😀 \u{fffd} \u{fffd}");
        check("Donau&shy;dampf&#8203;schiff&#173", "Donaudampfschiff");
        check("a&nbspb &copy 2020 &#233e &amp", "a b © 2020 ée &");
        check("AT&T &unknown; &; &&lt; &#; &amp;lt; &", "AT&T &unknown; &; &< &#; &lt; &");
    }

    #[test]
    fn only_block_elements_separate_words() {
        check("<p><b>H</b>el<o:p></o:p>lo, <a href=x>you</a>!</p>a<br/>b<TD>c", "Hello, you! a b c");
    }

    #[test]
    fn markup_is_tokenized_as_browsers_do() {
        check("<html><head><title>T</title><meta charset=utf-8><body>Hello", "Hello");
        check("<?xml version='1.0'?><!DOCTYPE html><title/>a<style>b<</STYLE >c", "ac");
        check("<a title = \"1 > 0, it's\" b='>' c=d'e>f</a>", "f");
        check("1 < 2 <3 <<b>é <é", "1 < 2 <3 <é <é");
        check("a<!-- b > -- -->c<!-->d<script>x < y</script>", "acd");
        check(
            "<!--[if mso]><p>a</p><![endif]--><!--[if !mso]><!-->b<!--<![endif]--><![if x]>c<![endif]>",
            "bc",
        );
        check("<xml><o:PixelsPerInch>96</o:PixelsPerInch></xml>a", "a");
        check(&format!("<img src=\"data:{}>\">a", "é".repeat(TAG_BYTES_MAX)), "a");
        check("cut <off", "cut");
    }

    #[test]
    fn hidden_element_ends_where_its_end_tag_is_implied() {
        for html in [
            "<p hidden>a<p>b",
            "<p hidden><b>a<br>a<div>b",
            "<p hidden>a<hr>b",
            "<div><p hidden>a</div>b",
            "<div><span hidden>a</div>b",
            "<font size=1><span hidden>a</font>b",
            "<ul><li hidden><p>a<li>b",
            "<ul><li hidden>a<ol><li>a<li>a</ol>a</ul>b",
            "<dl><dt hidden>a<dd>b",
            "<table><tr><td hidden>a<td>b",
            "<table><tr><td><div hidden>a<th>b",
            "<table><td hidden><table><tr><td>a<td>a</table>a<tr><td>b",
            "<table><tr hidden><td>a<td>a<tr><td>b",
            "<table><thead hidden><tr><td>a<tr><td>a<tbody><tr><td>b",
            "<table><tr><td hidden>a</table>b",
            "<select><option hidden>a<option>b",
            "<select><optgroup hidden><option>a<option>a<optgroup><option>b",
            "<ruby><rp hidden>a<rt>b",
        ] {
            check_in(Scope::Fresh, html, "b");
        }
    }

    #[test]
    fn hidden_element_survives_stray_and_misnested_tags() {
        for html in [
            "<span hidden>a</p></div></td>a</span>b",
            "<b><div hidden>a</b>a</div>b",
            "<div hidden><p>a<p>a<li>a</div>b",
            "<div><table><tr><td hidden>a</div>a</td><td>b",
            &format!("{}<div hidden><i>a</i></div>b", "<font>".repeat(1000)),
        ] {
            check_in(Scope::Fresh, html, "b");
        }
    }

    #[test]
    fn hidden_and_quoted_text_is_not_fresh() {
        for html in [
            "<div style=\"color:red; DISPLAY : none !important\"><div>a</div></div>b",
            "<p><span class=x hidden>a</span></p>b",
            "<blockquote type=cite>&#97;</blockquote>b",
            "<div class='gmail_quote x'>a</div>b",
        ] {
            check_in(Scope::All, html, "a b");
            check_in(Scope::Fresh, html, "b");
        }
        check("<img style=display:none>a<p title='a hidden' style='opacity:0.5;overflow:hidden'>b", "a b");
    }
}
