//! Extracts the text of a document in a child process, so that the document can exhaust only that process.
//!
//! The child is this program. It limits itself, writes [`READY`], and reads the document from its standard input. Then it writes a line with its
//! CPU time in milliseconds, and the text. The limits bound resources; they are no sandbox.

use std::io::{self, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use storage_node::{Extraction, ExtractorError, TextExtractor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::time::{Instant, timeout};

/// Returns the first bytes of a document's text, or `None` if it is unreadable. It may abort the process, or never return.
pub type ExtractText = fn(document: &[u8], bytes_max: usize) -> Option<String>;

/// The hidden subcommand of the child. Its argument is the maximum size of the text.
const SUBCOMMAND: &str = "extract-text";
/// The running program, even after an upgrade has replaced its file.
const PROGRAM: &str = "/proc/self/exe";
/// Whatever ends the child before this output is not the document's fault.
const READY: &[u8] = b"ready\n";
/// Room in the output for what precedes the text.
const HEAD_BYTES_MAX: usize = 64;

const MIB: u64 = 1024 * 1024;
/// The limit of a child's heap.
const DATA_BYTES_MAX: u64 = 160 * MIB;
/// The memory of one extraction: the child's heap and stack, and the parent's copy of the document.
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
    stdout.take((HEAD_BYTES_MAX + bytes_max) as u64).read_to_end(&mut output).await?;
    Ok((child.wait().await?, output))
}

/// Decides whether a child has read its document, has failed because of it, or was interrupted.
fn extraction_of(status: ExitStatus, output: &[u8], elapsed: Duration) -> Result<Extraction, ExtractorError> {
    let output = output.strip_prefix(READY).ok_or(ExtractorError::Interrupted(status))?;
    let output = String::from_utf8_lossy(output);
    let (milliseconds, text) = output.split_once('\n').unwrap_or_default();
    let text = match status.signal().map(Signal::from_named_raw) {
        None if status.success() => Ok(text.to_owned()),
        None => Err("it is damaged or encrypted".to_owned()),
        Some(Some(Signal::XCPU)) => Err("it needs too much CPU time".to_owned()),
        Some(Some(Signal::ABORT | Signal::SEGV)) => Err("it needs too much memory".to_owned()),
        Some(_) => return Err(ExtractorError::Interrupted(status)),
    };
    let cpu_time = milliseconds.parse().map_or(elapsed.min(CPU_TIME_MAX), Duration::from_millis);
    Ok(Extraction { text, cpu_time })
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
    let mut stdout = io::stdout().lock();
    stdout.write_all(READY)?;
    stdout.flush()?;
    let mut document = Vec::new();
    io::stdin().read_to_end(&mut document)?;
    document.shrink_to_fit();
    let text = extract(&document, bytes_max);
    let cpu_time = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    write!(stdout, "{}\n{}", cpu_time.as_millis(), text.as_deref().unwrap_or_default())?;
    stdout.flush()?;
    Ok(if text.is_some() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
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
            (exit(0), "ready\n20\nan invoice", Some((Some("an invoice"), 20))),
            (exit(1), "ready\n30\n", Some((None, 30))),
            (exit(101), "ready\n", Some((None, 5000))),
            (signal(Signal::ABORT), "ready\n", Some((None, 5000))),
            (signal(Signal::SEGV), "ready\n", Some((None, 5000))),
            (signal(Signal::XCPU), "ready\n", Some((None, 5000))),
            (signal(Signal::KILL), "ready\n20\nan inv", None),
            (signal(Signal::TERM), "ready\n", None),
            (signal(Signal::ABORT), "", None),
            (exit(127), "", None),
        ] {
            let extraction = extraction_of(status, output.as_bytes(), DEADLINE).ok();
            let found =
                extraction.as_ref().map(|found| (found.text.as_deref().ok(), found.cpu_time.as_millis()));
            assert_eq!(found, expected, "{status}");
        }
    }
}
