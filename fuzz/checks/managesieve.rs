//! Parses a ManageSieve client's input, and checks the invariants for arbitrary input. The fuzz target and the crate's
//! tests include this file next to the `wire` module.

use crate::wire::{Command, Framer, SyntaxError, TooLong, sasl_response, write_literal_length, write_string};

/// Short, so that small inputs reach the limit.
const COMMAND_BYTES_MAX: usize = 256;

/// Returns the commands of a session whose bytes arrive in these chunks.
fn commands<'a>(pieces: impl IntoIterator<Item = &'a [u8]>) -> Vec<Result<Vec<u8>, TooLong>> {
    let (mut framer, mut input, mut commands) = (Framer::default(), Vec::new(), Vec::new());
    for piece in pieces {
        input.extend_from_slice(piece);
        let mut unread = input.as_slice();
        while let Some(command) = framer.take(&mut unread, COMMAND_BYTES_MAX) {
            commands.push(command);
        }
        input = unread.to_vec();
        assert!(framer.held() <= 2 * COMMAND_BYTES_MAX, "buffered input is bounded");
    }
    commands
}

/// Checks that the commands do not depend on how the input is split, and that the input round-trips as a string.
pub fn check(bytes: &[u8]) {
    let whole = commands([bytes]);
    assert_eq!(commands(bytes.chunks(1)), whole, "byte by byte");
    assert_eq!(commands(bytes.chunks(7)), whole, "seven at a time");
    for command in whole.iter().flatten() {
        // Parsing may fail but must not panic.
        let _ = Command::parse(command);
    }
    let (mut string, mut literal) = (Vec::new(), Vec::new());
    write_string(bytes, &mut string);
    write_literal_length(bytes.len(), &mut literal);
    literal.extend_from_slice(bytes);
    for mut line in [string, literal] {
        assert_eq!(sasl_response(&line).as_deref(), Ok(bytes));
        line.extend_from_slice(b" x\r\n");
        assert_eq!(sasl_response(&line), Err(SyntaxError::Arguments), "trailing input is rejected");
    }
}
