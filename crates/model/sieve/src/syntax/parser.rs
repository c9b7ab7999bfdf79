//! The parser (RFC 5228 §8.2).

use super::lexer::{Lexer, Token, TokenKind};
use super::{Argument, Literal, Node, Tests, Value};
use crate::error::Diagnostic;

/// Parses a whole script: `start = commands`.
///
/// Blocks and tests may nest at most `nesting_max` deep.
pub(crate) fn parse(source: &[u8], nesting_max: usize) -> Result<Vec<Node>, Diagnostic> {
    let line_end = super::line_end(source);
    let source: Vec<_> = source.iter().map(|&byte| if byte == line_end { b'\n' } else { byte }).collect();
    let mut lexer = Lexer::new(&source);
    let token = lexer.next()?;
    let mut parser = Parser { end: 0, lexer, token, nesting_left: nesting_max };
    let commands = parser.commands()?;
    match parser.token.what {
        TokenKind::End => Ok(commands),
        _ => Err(parser.diagnostic("Unmatched closing brace.")),
    }
}

struct Parser<'s> {
    lexer: Lexer<'s>,
    token: Token,
    /// Where the token before this one ended.
    end: usize,
    nesting_left: usize,
}

impl Parser<'_> {
    fn diagnostic(&self, message: impl Into<String>) -> Diagnostic {
        Diagnostic::new(self.token.at, message)
    }

    /// Returns the current token and advances.
    fn take(&mut self) -> Result<Token, Diagnostic> {
        self.end = self.lexer.at();
        let next = self.lexer.next()?;
        Ok(std::mem::replace(&mut self.token, next))
    }

    fn is_at(&self, mark: u8) -> bool {
        self.token.what == TokenKind::Punctuation(mark)
    }

    /// Consumes a punctuation token if it comes next.
    fn eat(&mut self, mark: u8) -> Result<bool, Diagnostic> {
        let found = self.is_at(mark);
        if found {
            self.take()?;
        }
        Ok(found)
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Diagnostic>) -> Result<T, Diagnostic> {
        let Some(left) = self.nesting_left.checked_sub(1) else {
            return Err(self.diagnostic("Blocks or tests are nested too deeply."));
        };
        self.nesting_left = left;
        let found = read(self);
        self.nesting_left = left + 1;
        found
    }

    /// `commands = *command`, up to a closing brace or the end.
    fn commands(&mut self) -> Result<Vec<Node>, Diagnostic> {
        let mut commands = Vec::new();
        loop {
            match &self.token.what {
                TokenKind::Word(_) => commands.push(self.command()?),
                TokenKind::Punctuation(b'}') | TokenKind::End => return Ok(commands),
                other => {
                    let found = other.described();
                    return Err(self.diagnostic(format!("Expected a command, found {found}.")));
                }
            }
        }
    }

    /// `command = identifier arguments (";" / block)`
    fn command(&mut self) -> Result<Node, Diagnostic> {
        let mut node = self.node()?;
        if self.is_at(b'{') {
            node.block = Some(self.nested(Self::block)?);
        } else if !self.eat(b';')? {
            let message = match &self.token.what {
                TokenKind::Word(_) | TokenKind::End | TokenKind::Punctuation(b'}') => {
                    format!("Missing semicolon after \"{}\".", node.name)
                }
                other => format!("Expected a semicolon, found {}.", other.described()),
            };
            let at = match self.token.what {
                TokenKind::Word(_) | TokenKind::End | TokenKind::Punctuation(b'}') => self.end,
                _ => self.token.at,
            };
            return Err(Diagnostic::new(at, message));
        }
        Ok(node)
    }

    /// `block = "{" commands "}"`
    fn block(&mut self) -> Result<Vec<Node>, Diagnostic> {
        let open = self.take()?.at;
        let commands = self.commands()?;
        if self.eat(b'}')? {
            Ok(commands)
        } else {
            Err(Diagnostic::new(open, "Unterminated block: a closing brace is missing."))
        }
    }

    /// Reads an identifier with its arguments and tests: `arguments = *argument [ test / test-list ]`.
    fn node(&mut self) -> Result<Node, Diagnostic> {
        let Token { at, what } = self.take()?;
        let TokenKind::Word(name) = what else {
            return Err(Diagnostic::new(at, format!("Expected a test, found {}.", what.described())));
        };
        let mut arguments = Vec::new();
        while let Some(argument) = self.argument()? {
            arguments.push(argument);
        }
        let tests = match self.token.what {
            TokenKind::Word(_) => Tests::One(Box::new(self.nested(Self::node)?)),
            TokenKind::Punctuation(b'(') => Tests::List(self.nested(Self::test_list)?),
            _ => Tests::None,
        };
        let span = at..self.end;
        Ok(Node { name, span, arguments, tests, block: None })
    }

    /// `test-list = "(" test *("," test) ")"`
    fn test_list(&mut self) -> Result<Vec<Node>, Diagnostic> {
        let open = self.take()?.at;
        let mut tests = vec![self.node()?];
        while self.eat(b',')? {
            tests.push(self.node()?);
        }
        if self.eat(b')')? {
            Ok(tests)
        } else if self.token.what == TokenKind::End {
            Err(Diagnostic::new(open, "Unterminated test list: \")\" is missing."))
        } else {
            let found = self.token.what.described();
            Err(self.diagnostic(format!("Expected a comma or \")\", found {found}.")))
        }
    }

    /// `argument = string-list / number / tag`
    fn argument(&mut self) -> Result<Option<Argument>, Diagnostic> {
        let is_argument = match self.token.what {
            TokenKind::Tag(_) | TokenKind::Number(_) | TokenKind::Text(_) | TokenKind::Punctuation(b'[') => {
                true
            }
            TokenKind::Word(_) | TokenKind::Punctuation(_) | TokenKind::End => false,
        };
        if !is_argument {
            return Ok(None);
        }
        let Token { at, what } = self.take()?;
        let value = match what {
            TokenKind::Tag(name) => Value::Tag(name),
            TokenKind::Number(number) => Value::Number(number),
            TokenKind::Text(literal) => Value::Text(literal),
            TokenKind::Punctuation(_) | TokenKind::Word(_) | TokenKind::End => Value::List(self.strings(at)?),
        };
        Ok(Some(Argument { at, value }))
    }

    /// `string-list = "[" string *("," string) "]"`, after the bracket. An empty list is accepted too, because clients
    /// write it.
    fn strings(&mut self, open: usize) -> Result<Vec<Literal>, Diagnostic> {
        let mut strings = Vec::new();
        if self.eat(b']')? {
            return Ok(strings);
        }
        loop {
            let Token { at, what } = self.take()?;
            let TokenKind::Text(literal) = what else {
                return Err(Diagnostic::new(at, format!("Expected a string, found {}.", what.described())));
            };
            strings.push(literal);
            if self.eat(b']')? {
                return Ok(strings);
            }
            if !self.eat(b',')? {
                return Err(match self.token.what {
                    TokenKind::End => Diagnostic::new(open, "Unterminated string list: \"]\" is missing."),
                    _ => {
                        let found = self.token.what.described();
                        self.diagnostic(format!("Expected a comma or \"]\", found {found}."))
                    }
                });
            }
        }
    }
}
