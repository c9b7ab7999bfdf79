//! Which HTML elements are open, including the end tags that a document may omit (HTML Standard §13.2.6.4).

use std::collections::VecDeque;

/// How many of the innermost open elements are tracked. This bounds the work for one tag.
const DEPTH_MAX: usize = 128;

/// Elements that are parsed alike.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Text-level and unknown elements.
    Inline,
    /// An element without content or end tag.
    Void,
    /// A void element that separates words.
    Break,
    Rule,
    Control,
    Paragraph,
    Division,
    Block,
    List,
    Item,
    Definition,
    Table,
    RowGroup,
    Row,
    Cell,
    OptionGroup,
    Option,
    RubyText,
    /// An element whose content is never rendered.
    Unrendered,
}

impl Kind {
    /// Classifies a lower-case element name.
    pub(super) fn of(name: &str) -> Self {
        match name {
            "meta" | "link" | "area" | "base" | "col" | "embed" | "source" | "track" | "wbr" => Self::Void,
            "br" | "img" | "input" => Self::Break,
            "hr" => Self::Rule,
            "button" | "select" | "textarea" | "legend" => Self::Control,
            "p" => Self::Paragraph,
            "div" | "address" => Self::Division,
            "h1" | "h2" | "h3" | "h4" | "h5" | "h6" | "body" | "html" | "blockquote" | "pre" | "center"
            | "article" | "aside" | "section" | "header" | "footer" | "main" | "nav" | "figure"
            | "figcaption" | "form" | "fieldset" | "details" | "summary" => Self::Block,
            "ul" | "ol" | "dl" | "menu" => Self::List,
            "li" => Self::Item,
            "dt" | "dd" => Self::Definition,
            "table" => Self::Table,
            "tbody" | "thead" | "tfoot" => Self::RowGroup,
            "tr" => Self::Row,
            "td" | "th" | "caption" | "colgroup" => Self::Cell,
            "optgroup" => Self::OptionGroup,
            "option" => Self::Option,
            "rt" | "rp" => Self::RubyText,
            // `xml` holds the settings of Microsoft Office.
            "template" | "xml" => Self::Unrendered,
            _ => Self::Inline,
        }
    }

    pub(super) fn separates_words(self) -> bool {
        !matches!(self, Self::Inline | Self::Void | Self::RubyText | Self::Unrendered)
    }

    pub(super) fn is_void(self) -> bool {
        matches!(self, Self::Void | Self::Break | Self::Rule)
    }

    /// Returns whether tags inside such an element cannot close elements outside it. Table tags are the exception.
    fn is_scope(self) -> bool {
        matches!(self, Self::Table | Self::Cell | Self::Unrendered)
    }
}

/// The stack of open elements, innermost last.
#[derive(Debug, Default)]
pub(super) struct OpenElements(VecDeque<Element>);

#[derive(Debug)]
struct Element {
    name: String,
    kind: Kind,
    /// Whether the content of this element or of an ancestor is skipped.
    is_skipped: bool,
}

impl OpenElements {
    /// Returns whether text at this point is skipped.
    pub(super) fn is_skipping(&self) -> bool {
        self.0.back().is_some_and(|element| element.is_skipped)
    }

    pub(super) fn open(&mut self, name: &str, kind: Kind, is_skipped: bool) {
        let is_skipped = is_skipped || self.is_skipping();
        if self.0.len() == DEPTH_MAX {
            self.0.pop_front();
        }
        let name = name.to_owned();
        self.0.push_back(Element { name, kind, is_skipped });
    }

    /// Handles an end tag: closes the element and everything still open inside it. A stray end tag is ignored.
    pub(super) fn close(&mut self, name: &str, kind: Kind) {
        let mut crosses_skipped_block = false;
        for (depth, open) in self.0.iter().enumerate().rev() {
            if open.kind == kind && open.name == name {
                // In `<b><div hidden></b>`, the division stays open.
                if kind != Kind::Inline || open.is_skipped || !crosses_skipped_block {
                    self.0.truncate(depth);
                }
                return;
            }
            let is_boundary = match kind {
                Kind::Unrendered => false,
                Kind::Table => open.kind == Kind::Unrendered,
                Kind::RowGroup | Kind::Row | Kind::Cell => open.kind != Kind::Cell && open.kind.is_scope(),
                Kind::Item => open.kind == Kind::List || open.kind.is_scope(),
                _ => open.kind.is_scope(),
            };
            if is_boundary {
                return;
            }
            crosses_skipped_block |= open.is_skipped && open.kind.separates_words();
        }
    }

    /// Closes the elements whose end a start tag of this kind implies.
    pub(super) fn close_implied(&mut self, kind: Kind) {
        let in_table = |open| !matches!(open, Kind::Table | Kind::Unrendered);
        let inline = |open| open == Kind::Inline;
        match kind {
            Kind::Cell => self.close_outermost(&[Kind::Cell], in_table),
            Kind::Row => self.close_outermost(&[Kind::Cell, Kind::Row], in_table),
            Kind::RowGroup => self.close_outermost(&[Kind::Cell, Kind::Row, Kind::RowGroup], in_table),
            Kind::Item | Kind::Definition => self.close_outermost(&[kind, Kind::Paragraph], |open| {
                matches!(open, Kind::Inline | Kind::Division)
            }),
            Kind::Paragraph | Kind::Division | Kind::Block | Kind::List | Kind::Table | Kind::Rule => {
                self.close_outermost(&[Kind::Paragraph], inline);
            }
            Kind::Option => self.close_outermost(&[Kind::Option], inline),
            Kind::OptionGroup => self.close_outermost(&[Kind::Option, Kind::OptionGroup], inline),
            Kind::RubyText => self.close_outermost(&[Kind::RubyText], |_| false),
            Kind::Inline | Kind::Void | Kind::Break | Kind::Control | Kind::Unrendered => {}
        }
    }

    /// Closes the outermost element of one of `kinds` that is reachable through elements that `may_cross` accepts.
    fn close_outermost(&mut self, kinds: &[Kind], may_cross: impl Fn(Kind) -> bool) {
        let innermost_first = self.0.iter().map(|open| open.kind).enumerate().rev();
        let reachable = innermost_first.take_while(|(_, open)| kinds.contains(open) || may_cross(*open));
        if let Some((depth, _)) = reachable.filter(|(_, open)| kinds.contains(open)).last() {
            self.0.truncate(depth);
        }
    }
}
