//! Replaces the running process with a new one, which keeps its ID, so that no supervisor is needed.

use std::ffi::{CString, OsString};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

/// Runs a program with this process's arguments and environment.
///
/// The standard library's `exec` would first restore the default action of SIGPIPE. Any thread that then wrote to a closed
/// connection would kill the process.
///
/// # Errors
///
/// Returns only if the program cannot be run.
pub fn restart(program: PathBuf) -> io::Result<!> {
    let to_c = |word: OsString| CString::new(word.into_vec());
    let program = to_c(program.into_os_string())?;
    let mut words = vec![program.clone()];
    for argument in std::env::args_os().skip(1) {
        words.push(to_c(argument)?);
    }
    nix::unistd::execv(&program, &words).map_err(io::Error::from)
}
