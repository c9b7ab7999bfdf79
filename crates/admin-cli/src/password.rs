//! Reads passwords from the terminal or standard input.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};

use clap::Args;
use mailstore::ports::SecretChange;
use rustix::process::getpgrp;
use rustix::termios::tcgetpgrp;
use zeroize::Zeroizing;

use crate::console::{Console, PasswordPrompt};
use crate::error::CliError;

/// Maximum password length in bytes.
const PASSWORD_BYTES_MAX: u64 = 4096;

/// The source of a password. It is never an argument, because every local user can read the command line.
#[derive(Clone, Debug, Args)]
#[group(multiple = false)]
pub struct SecretArguments {
    /// Read the password from the first line of standard input
    #[arg(long)]
    pub(crate) password_stdin: bool,
    /// Import a password hash in Dovecot or crypt(3) format ({SSHA512}..., $6$..., $2y$...); SCRAM is unavailable until
    /// the user has logged in once with the password
    #[arg(long, value_name = "HASH")]
    pub(crate) hash: Option<String>,
}

/// Obtains the password or hash from the source that the arguments select.
pub(crate) fn secret(
    arguments: &SecretArguments,
    console: &mut Console<'_>,
) -> Result<SecretChange, CliError> {
    if let Some(hash) = &arguments.hash {
        return Ok(SecretChange::Hash(hash.clone()));
    }
    let password = if arguments.password_stdin {
        Zeroizing::new(read_line(console.input).map_err(CliError::Input)?)
    } else {
        ask_twice(console.prompt)?
    };
    if password.is_empty() {
        return Err(CliError::PasswordEmpty);
    }
    // Scripts pipe in the password column of another server. The server checks too, but cannot name the cause.
    if sasl::is_marker_or_hash(&password) {
        return Err(CliError::NotAPassword);
    }
    Ok(SecretChange::Password(password))
}

fn ask_twice(prompt: &mut dyn PasswordPrompt) -> Result<Zeroizing<String>, CliError> {
    let mut ask = |message| prompt.ask(message).map(Zeroizing::new);
    let password = ask("New password: ").map_err(CliError::Prompt)?;
    let again = ask("New password again: ").map_err(CliError::Prompt)?;
    if password == again { Ok(password) } else { Err(CliError::PasswordsDiffer) }
}

/// Reads a line of UTF-8, without a byte-order mark and its line ending. It does not wait for the rest of the input.
fn read_line(input: &mut dyn BufRead) -> io::Result<String> {
    // Preallocate, so that no reallocation leaves copies of the password in memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(usize::try_from(PASSWORD_BYTES_MAX).unwrap_or(0)));
    input.take(PASSWORD_BYTES_MAX).read_until(b'\n', &mut bytes)?;
    match str::from_utf8(&bytes) {
        Ok(line) if !line.contains('\0') => {
            Ok(line.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned())
        }
        Ok(_) | Err(_) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "the input is UTF-16 or another encoding than UTF-8; save it as UTF-8",
        )),
    }
}

/// Prompts on the controlling terminal, even if standard input and output are redirected.
#[derive(Debug, Default)]
pub struct TerminalPrompt;

impl PasswordPrompt for TerminalPrompt {
    fn ask(&mut self, message: &str) -> io::Result<String> {
        terminal()?;
        rpassword::prompt_password(message)
    }

    fn ask_with_echo(&mut self, message: &str) -> io::Result<String> {
        let mut terminal = terminal()?;
        let asked = terminal.write_all(message.as_bytes());
        let answer = asked.and_then(|()| read_line(&mut BufReader::new(&terminal)));
        // Closing the terminal at the prompt must not count as confirmation.
        Ok(answer.unwrap_or_default())
    }
}

/// Opens the controlling terminal. Fails in a background process, which a read would stop; scripts often run in the
/// background or under `timeout`.
fn terminal() -> io::Result<File> {
    let terminal = OpenOptions::new().read(true).write(true).open("/dev/tty")?;
    match tcgetpgrp(&terminal) {
        Ok(foreground) if foreground != getpgrp() => {
            Err(io::Error::other("this process is in the background"))
        }
        _ => Ok(terminal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn password_must_be_utf_8() {
        assert_eq!(read_line(&mut "\u{feff}sésame\r\nrest".as_bytes()).expect("read"), "sésame");
        for mut input in [&b"\xff\xfea\0\n\0"[..], b"a\0b\0\n\0", b"s\xe9same\n"] {
            let error = read_line(&mut input).expect_err("not UTF-8");
            assert!(error.to_string().ends_with("save it as UTF-8"), "{error}");
        }
    }
}
