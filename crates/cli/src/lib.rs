//! The `facteur` command line: arguments, dispatch, the offline commands and the demo.
//!
//! Commands that call a running server are in `admin-cli`, and `facteur serve` is run by `server`. This crate turns
//! arguments into their inputs, and their failures into an exit code.
//!
//! Start reading at `arguments.rs`, then `commands.rs`.

mod arguments;
mod commands;
mod demo;

use std::process::ExitCode;

use clap::FromArgMatches;
use host::core_dumps;
use host::exit::Exit;
pub use server::{Build, run_if_extractor};

use arguments::Arguments;

/// Runs the process's command line.
pub fn run(build: Build) -> ExitCode {
    core_dumps::forbid();
    tls::init();
    let matches = arguments::program().version(build.version).try_get_matches();
    let arguments = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => arguments,
        Err(error) => return report_parse_error(&without_credentials(error)),
    };
    match commands::run(arguments, build) {
        Ok(code) => code,
        Err(failure) => failure.report(),
    }
}

/// Hides the credentials of a URL that a usage error repeats.
fn without_credentials(mut error: clap::Error) -> clap::Error {
    use clap::error::{ContextKind, ContextValue};
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg] {
        if let Some(ContextValue::String(value)) = error.get(kind)
            && let Some((scheme, rest)) = value.split_once("://")
            && let Some((_, host)) = rest.rsplit_once('@')
        {
            let shown = format!("{scheme}://***@{host}");
            error.insert(kind, ContextValue::String(shown));
        }
    }
    error
}

/// Prints clap's output. Help and version exit successfully; anything else is a usage error.
fn report_parse_error(error: &clap::Error) -> ExitCode {
    // There is nowhere left to report a failed write.
    let _ = error.print();
    if error.use_stderr() { Exit::Usage.into() } else { ExitCode::SUCCESS }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn usage_error_hides_the_password_of_a_url() {
        let words = ["facteur", "import", "--from", "imap://anna:s3cret@mail.example.org"];
        let error = Arguments::try_parse_from(words).expect_err("a URL takes no credentials");
        let text = without_credentials(error).to_string();
        assert!(text.contains("imap://***@mail.example.org") && !text.contains("s3cret"), "{text}");
    }
}
