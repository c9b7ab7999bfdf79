//! SQL query templates. User input is sent as bind parameters, never as query text.

use std::borrow::Cow;
use std::str::FromStr;

use sasl::IdentityQuery;

use crate::pattern::{PatternError, Piece, Variable, expand, pieces};

/// A query template such as `WHERE username = '%u' AND enable%Ls = 1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    /// A variable with a fixed set of values, which may be part of a column name.
    Word(Variable),
    /// A bind parameter, built from these pieces.
    Value(Vec<Piece>),
}

impl FromStr for Statement {
    type Err = PatternError;

    /// Parses a template. A single-quoted string that contains a variable becomes one parameter; an unquoted variable
    /// becomes a parameter by itself.
    fn from_str(text: &str) -> Result<Self, PatternError> {
        let spans: Vec<&str> = text.split('\'').collect();
        if spans.len().is_multiple_of(2) {
            return Err(PatternError::Quotation);
        }
        let mut parts = Vec::new();
        let mut quotes = 0;
        for (index, span) in spans.into_iter().enumerate() {
            let pieces = pieces(span)?;
            if index % 2 == 0 {
                add(&mut parts, pieces, &mut quotes)?;
            } else if pieces.iter().any(|piece| matches!(piece, Piece::Variable(_))) {
                parts.push(Part::Value(pieces));
            } else {
                let text = pieces.iter().map(|piece| match piece {
                    Piece::Text(text) => text.as_str(),
                    Piece::Variable(_) => "",
                });
                parts.push(Part::Text(format!("'{}'", text.collect::<String>())));
            }
        }
        Ok(Self(parts))
    }
}

/// Adds the pieces outside single quotes. `quotes` counts the identifier quotes seen so far.
fn add(parts: &mut Vec<Part>, pieces: Vec<Piece>, quotes: &mut usize) -> Result<(), PatternError> {
    for piece in pieces {
        parts.push(match piece {
            Piece::Text(text) => {
                *quotes += text.matches(['"', '`']).count();
                Part::Text(text)
            }
            Piece::Variable(variable) if variable.is_word() => Part::Word(variable),
            Piece::Variable(_) if *quotes % 2 == 1 => return Err(PatternError::Name),
            Piece::Variable(variable) => Part::Value(vec![Piece::Variable(variable)]),
        });
    }
    Ok(())
}

impl Statement {
    /// Returns the SQL text and parameters for a lookup. `placeholder` formats the placeholder for a parameter number,
    /// starting at 1.
    pub(crate) fn render(
        &self,
        query: &IdentityQuery,
        placeholder: fn(usize) -> String,
    ) -> (String, Vec<String>) {
        let mut text = String::new();
        let mut values = Vec::new();
        for part in &self.0 {
            match part {
                Part::Text(part) => text.push_str(part),
                Part::Word(variable) => text.push_str(variable.value(query)),
                Part::Value(pieces) => {
                    values.push(expand(pieces, query, |value| Cow::Borrowed(value)));
                    text.push_str(&placeholder(values.len()));
                }
            }
        }
        (text, values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::imap;

    fn check(query: &str, name: &str, text: &str, values: &[&str]) {
        let statement: Statement = query.parse().expect("a query");
        let rendered = statement.render(&imap(name), |number| format!("${number}"));
        assert_eq!(rendered.0, text);
        assert_eq!(rendered.1, values);
    }

    #[test]
    fn user_input_is_bound_as_parameters() {
        let name = "x'or''='@example.org";
        check(
            "SELECT a FROM mailbox WHERE username = '%u' AND active = '1'",
            name,
            "SELECT a FROM mailbox WHERE username = $1 AND active = '1'",
            &[name],
        );
        check("WHERE u = %n AND d = %d", "a@b.org", "WHERE u = $1 AND d = $2", &["a", "b.org"]);
        check("u = '%n@%d'", "a@b.org", "u = $1", &["a@b.org"]);
        check("u LIKE 'a%%' AND x = 'it''s'", "a", "u LIKE 'a%' AND x = 'it''s'", &[]);
    }

    /// iRedMail and ISPConfig have a column for each service.
    #[test]
    fn service_may_be_part_of_column_name() {
        let column = "`enable%Ls%Lc`=1 AND disable%Ls='n'";
        check(column, "a", "`enableimapsecured`=1 AND disableimap='n'", &[]);
        check("(active=1 OR '%s'='lmtp')", "a", "(active=1 OR $1='lmtp')", &["imap"]);
    }

    #[test]
    fn unsafe_templates_are_refused() {
        let refused = |text: &str| text.parse::<Statement>().expect_err(text);
        assert_eq!(refused("u = '%u"), PatternError::Quotation);
        assert_eq!(refused("\"%u\" = 1"), PatternError::Name);
        assert_eq!(refused("`a%n` = 1"), PatternError::Name);
        assert_eq!(refused("p = '%w'"), PatternError::Variable("w".to_owned()));
    }
}
