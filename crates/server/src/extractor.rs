//! Extracts the text of a document in a child process, so that the document can exhaust only that process.
//!
//! The child is this program. It limits itself, writes [`READY`], and reads the document from its standard input. Then it writes the text as it
//! finds it, a line break, and its CPU time in milliseconds. So the first pages survive a limit that ends the child. The limits bound resources; they are no sandbox.

use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use storage_node::{Extraction, ExtractorError, Omission, TextExtractor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::time::{Instant, timeout};

/// Writes the first bytes of a document's text, without line breaks. The kind of an error says why text is missing. It may abort the
/// process, or never return.
pub type ExtractText = fn(document: Vec<u8>, bytes_max: usize, output: &mut dyn Write) -> io::Result<()>;

/// The hidden subcommand of the child. Its argument is the maximum size of the text.
const SUBCOMMAND: &str = "extract-text";
/// The running program, even after an upgrade has replaced its file.
const PROGRAM: &str = "/proc/self/exe";
/// Whatever ends the child before this output is not the document's fault.
const READY: &[u8] = b"ready\n";
/// Room in the output for what precedes and follows the text.
const FRAME_BYTES_MAX: usize = 64;

/// The child's exit codes. Any other, such as that of a panic, means a damaged document.
const EXIT_COMPLETE: u8 = 0;
const EXIT_DAMAGED: u8 = 1;
const EXIT_TEXT_LIMIT: u8 = 2;
const EXIT_LOCKED: u8 = 3;
const EXIT_TRY_AGAIN: u8 = 4;

const MIB: u64 = 1024 * 1024;
/// The limit of a child's heap.
const DATA_BYTES_MAX: u64 = 160 * MIB;
/// The memory of one extraction: the child's heap and stack, and the parent's copy of the document and of the message's text.
pub(crate) const EXTRACTION_BYTES: u64 = DATA_BYTES_MAX + 32 * MIB;
const CPU_TIME_MAX: Duration = Duration::from_secs(5);
/// A child reaches its CPU limit first, unless the machine is overloaded or stalls.
const DEADLINE: Duration = Duration::from_secs(60);

/// Starts a child process for each document.
#[derive(Debug)]
pub(crate) struct ChildExtractor;

#[async_trait]
impl TextExtractor for ChildExtractor {
    async fn extract(&self, document: Bytes, bytes_max: usize) -> Result<Extraction, ExtractorError> {
        let began = Instant::now();
        let ended = timeout(DEADLINE, run_child(&document, bytes_max)).await;
        let (status, output) = ended.map_err(|_| ExtractorError::Deadline)?.map_err(ExtractorError::Start)?;
        extraction_of(status, &output, began.elapsed())
    }
}

/// Returns a child's status and output. Dropping the future kills the child.
async fn run_child(document: &[u8], bytes_max: usize) -> io::Result<(ExitStatus, Vec<u8>)> {
    let mut child = Command::new(PROGRAM)
        .arg0("facteur")
        .arg(SUBCOMMAND)
        .arg(bytes_max.to_string())
        .env_clear()
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // The message of a panic may quote the document.
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()?;
    let mut stdin = child.stdin.take().expect("invariant: it is piped");
    let stdout = child.stdout.take().expect("invariant: it is piped");
    // This fails if the child has ended, and its status says why.
    let _ = stdin.write_all(document).await;
    drop(stdin);
    let mut output = Vec::new();
    stdout.take((FRAME_BYTES_MAX + bytes_max) as u64).read_to_end(&mut output).await?;
    Ok((child.wait().await?, output))
}

/// Decides whether a child has read its document, has failed because of it, or was interrupted.
fn extraction_of(status: ExitStatus, output: &[u8], elapsed: Duration) -> Result<Extraction, ExtractorError> {
    let output = output.strip_prefix(READY).ok_or(ExtractorError::Interrupted(status))?;
    let output = String::from_utf8_lossy(output);
    let (text, milliseconds) = output.split_once('\n').unwrap_or((&output, ""));
    let omission = match status.signal().map(Signal::from_named_raw) {
        None => match status.code().and_then(|code| u8::try_from(code).ok()) {
            Some(EXIT_COMPLETE) => None,
            Some(EXIT_TEXT_LIMIT) => Some(Omission::TextLimit),
            Some(EXIT_LOCKED) => Some(Omission::Locked),
            Some(EXIT_TRY_AGAIN) => return Err(ExtractorError::Interrupted(status)),
            _ => Some(Omission::Damaged),
        },
        Some(Some(Signal::XCPU)) => Some(Omission::Time),
        Some(Some(Signal::ABORT | Signal::SEGV)) => Some(Omission::Memory),
        Some(_) => return Err(ExtractorError::Interrupted(status)),
    };
    let cpu_time = milliseconds.parse().map_or(elapsed.min(CPU_TIME_MAX), Duration::from_millis);
    Ok(Extraction { text: text.to_owned(), omission, cpu_time })
}

/// Does the child's work, if this process was started as one.
#[must_use]
pub fn run_if_extractor(extract: ExtractText) -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != SUBCOMMAND {
        return None;
    }
    let bytes_max = arguments.next()?.to_str()?.parse().ok()?;
    Some(serve_parent(extract, bytes_max).unwrap_or(ExitCode::FAILURE))
}

fn serve_parent(extract: ExtractText, bytes_max: usize) -> io::Result<ExitCode> {
    limit_resources()?;
    let mut stdout = BufWriter::new(io::stdout().lock());
    stdout.write_all(READY)?;
    stdout.flush()?;
    let mut document = Vec::new();
    io::stdin().read_to_end(&mut document)?;
    document.shrink_to_fit();
    let result = extract(document, bytes_max, &mut stdout);
    let cpu_time = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    write!(stdout, "\n{}", cpu_time.as_millis())?;
    stdout.flush()?;
    Ok(ExitCode::from(match result.map_err(|error| error.kind()) {
        Ok(()) => EXIT_COMPLETE,
        Err(ErrorKind::FileTooLarge) => EXIT_TEXT_LIMIT,
        Err(ErrorKind::PermissionDenied) => EXIT_LOCKED,
        Err(ErrorKind::ResourceBusy) => EXIT_TRY_AGAIN,
        Err(_) => EXIT_DAMAGED,
    }))
}

fn limit_resources() -> io::Result<()> {
    // If memory runs out nevertheless, the kernel should choose this process. A sandbox may forbid saying so.
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
    host::core_dumps::forbid();
    let seconds = CPU_TIME_MAX.as_secs();
    // The soft limit of CPU time sends SIGXCPU, which the parent can tell from an operator's SIGKILL.
    for (resource, soft, hard) in [
        (Resource::Data, DATA_BYTES_MAX, DATA_BYTES_MAX),
        (Resource::Stack, 8 * MIB, 8 * MIB),
        (Resource::Cpu, seconds, seconds + 1),
        (Resource::Nofile, 0, 0),
    ] {
        let inherited = getrlimit(resource).maximum.unwrap_or(u64::MAX);
        let limit = Rlimit { current: Some(soft.min(inherited)), maximum: Some(hard.min(inherited)) };
        setrlimit(resource, limit)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_that_the_document_has_caused_is_final() {
        let exit = |code: i32| ExitStatus::from_raw(code << 8);
        let signal = |signal: Signal| ExitStatus::from_raw(signal.as_raw());
        for (status, output, expected) in [
            (exit(0), "ready\nan invoice\n20", Some(("an invoice", None, 20))),
            (exit(1), "ready\n\n30", Some(("", Some(Omission::Damaged), 30))),
            (exit(2), "ready\nan inv\n30", Some(("an inv", Some(Omission::TextLimit), 30))),
            (exit(3), "ready\n\n30", Some(("", Some(Omission::Locked), 30))),
            (exit(101), "ready\n", Some(("", Some(Omission::Damaged), 5000))),
            (signal(Signal::ABORT), "ready\n", Some(("", Some(Omission::Memory), 5000))),
            (signal(Signal::SEGV), "ready\n", Some(("", Some(Omission::Memory), 5000))),
            (signal(Signal::XCPU), "ready\npage one", Some(("page one", Some(Omission::Time), 5000))),
            (exit(4), "ready\n\n30", None),
            (signal(Signal::KILL), "ready\nan inv", None),
            (signal(Signal::TERM), "ready\n", None),
            (signal(Signal::ABORT), "", None),
            (exit(127), "", None),
        ] {
            let extraction = extraction_of(status, output.as_bytes(), DEADLINE).ok();
            let found = extraction
                .as_ref()
                .map(|found| (found.text.as_str(), found.omission, found.cpu_time.as_millis()));
            assert_eq!(found, expected, "{status}");
        }
    }
}
