//! Parses the code of a number format into its sections, and selects the one for a value.

use std::str::Chars;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Token {
    Literal(char),
    /// `0` always shows a digit, while `#` and `?` show only a significant one.
    Digit {
        is_required: bool,
    },
    /// One of `.`, `,`, `%` and `/`, whose meaning differs between numbers and dates.
    Symbol(char),
    /// A part of a date: its letter in lower case, and how often that is written.
    Field(char, usize),
    /// Like a field, for the hours, minutes or seconds of a duration, as in `[h]`.
    Elapsed(char, usize),
    AmPm,
    /// The number without a format.
    General,
    /// An exponent, an era, or the year of another calendar.
    Unsupported,
}

#[derive(Default)]
pub(super) struct Section {
    pub(super) tokens: Vec<Token>,
    /// A Windows language ID in hexadecimal, such as `40C`, or a tag such as `fr-FR`.
    pub(super) language: String,
    /// An operator such as `<=`, and its operand.
    condition: Option<(String, f64)>,
}

pub(super) fn parse(code: &str) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut section = Section::default();
    let mut rest = code.chars();
    while let Some(character) = rest.next() {
        let tokens = &mut section.tokens;
        match character.to_ascii_lowercase() {
            ';' => sections.push(std::mem::take(&mut section)),
            '"' => tokens.extend(rest.by_ref().take_while(|next| *next != '"').map(Token::Literal)),
            '\\' => tokens.extend(rest.next().map(Token::Literal)),
            // A space as wide as the next character.
            '_' => tokens.extend(rest.next().map(|_| Token::Literal(' '))),
            // The next character only fills the cell.
            '*' => {
                rest.next();
            }
            '[' => section.add_brackets(&rest.by_ref().take_while(|next| *next != ']').collect::<String>()),
            // The last section is for text.
            '@' if !sections.is_empty() => return sections,
            '@' => tokens.push(Token::General),
            'g' if skip(&mut rest, "eneral") => tokens.push(Token::General),
            'a' if skip(&mut rest, "m/pm") => tokens.push(Token::AmPm),
            'a' | 'b' | 'e' | 'g' => tokens.push(Token::Unsupported),
            letter @ ('y' | 'm' | 'd' | 'h' | 's') => match tokens.last_mut() {
                Some(Token::Field(last, width)) if *last == letter => *width += 1,
                _ => tokens.push(Token::Field(letter, 1)),
            },
            '0' | '#' | '?' => tokens.push(Token::Digit { is_required: character == '0' }),
            '.' | ',' | '%' | '/' => tokens.push(Token::Symbol(character)),
            _ => tokens.push(Token::Literal(character)),
        }
    }
    sections.push(section);
    sections
}

/// Consumes `word` if it comes next, in any case.
fn skip(rest: &mut Chars<'_>, word: &str) -> bool {
    match rest.as_str().split_at_checked(word.len()) {
        Some((start, after)) if start.eq_ignore_ascii_case(word) => {
            *rest = after.chars();
            true
        }
        _ => false,
    }
}

/// Returns the position of the section for a value. Without conditions, the sections are for positive numbers, negative ones, and zero.
pub(super) fn select(sections: &[Section], value: f64) -> Option<usize> {
    sections.iter().enumerate().position(|(position, section)| match &section.condition {
        Some((operator, operand)) if value < *operand => operator.contains('<'),
        Some((operator, operand)) if value > *operand => operator.contains('>'),
        Some((operator, _)) => operator.contains('='),
        None => match (position, sections.len()) {
            (0, 2) => value >= 0.0,
            (0, 3..) => value > 0.0,
            (1, 3..) => value < 0.0,
            _ => true,
        },
    })
}

impl Section {
    pub(super) fn is_date(&self) -> bool {
        self.tokens.iter().any(|token| matches!(token, Token::Field(..) | Token::Elapsed(..)))
    }

    /// Adds a currency with its language, a condition or a duration. Ignores a colour.
    fn add_brackets(&mut self, content: &str) {
        let operand = content.trim_start_matches(['<', '=', '>']);
        if let Some(tag) = content.strip_prefix('$') {
            let (currency, language) = tag.split_once('-').unwrap_or((tag, ""));
            self.tokens.extend(currency.chars().map(Token::Literal));
            language.clone_into(&mut self.language);
        } else if let Ok(number) = operand.trim().parse::<f64>() {
            self.condition = Some((content[..content.len() - operand.len()].to_owned(), number));
        } else if let Some(letter @ ('h' | 'm' | 's')) = content.to_ascii_lowercase().chars().next()
            && content.len() <= 2
        {
            self.tokens.push(Token::Elapsed(letter, content.len()));
        }
    }
}
