//! The demo's smarthost: it stores each message as a file, so that no mail leaves the machine.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use host::exit::{Exit, Failure, OrExit};

use crate::arguments::SettingsArguments;
use crate::commands;

/// Has the address that the demo has chosen for `submission.smarthost`.
pub(super) const ADDRESS_FILE: &str = "demo-smarthost";
const DIRECTORY: &str = "outgoing";
const LINE_BYTES_MAX: u64 = 64 * 1024;
const IDLE_TIME_MAX: Duration = Duration::from_mins(5);

/// Serves until the process ends, and returns the directory of the messages. Returns `None` if the settings name another smarthost.
///
/// # Errors
///
/// Fails if the port is taken, or the directory cannot be created.
pub fn start_sink(arguments: &SettingsArguments) -> Result<Option<PathBuf>, Failure> {
    let settings = commands::load(arguments, None)?;
    let own = fs::read_to_string(settings.server.data_dir.join(ADDRESS_FILE)).ok();
    let Some(address) = own.filter(|own| settings.submission.smarthost.as_ref() == Some(own)) else {
        return Ok(None);
    };
    let directory = settings.server.data_dir.join(DIRECTORY);
    fs::create_dir_all(&directory).or_exit(Exit::CannotCreate, directory.display())?;
    let listener = match TcpListener::bind(&address) {
        // If a demo runs in this directory, the server says so. Otherwise the doctor names the smarthost.
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Ok(None),
        bound => bound.or_exit(Exit::Unavailable, format_args!("the demo's smarthost at {address}"))?,
    };
    let target = directory.clone();
    let accepting = thread::Builder::new().name("demo-sink".to_owned()).spawn(move || {
        thread::scope(|sessions| {
            for stream in listener.incoming().flatten() {
                let target = &target;
                // After an error, the server keeps the message and tries again.
                sessions.spawn(move || drop(serve(&stream, target)));
            }
        });
    });
    accepting.or_exit(Exit::Software, "the demo's smarthost")?;
    Ok(Some(directory))
}

fn serve(stream: &TcpStream, directory: &Path) -> io::Result<()> {
    stream.set_read_timeout(Some(IDLE_TIME_MAX))?;
    converse(&mut BufReader::new(stream), &mut &*stream, directory)
}

/// Accepts every sender and recipient (RFC 5321 §3.3).
fn converse(input: &mut impl BufRead, output: &mut impl Write, directory: &Path) -> io::Result<()> {
    output.write_all(b"220 demo\r\n")?;
    let mut envelope = Vec::new();
    loop {
        let line = read_line(input)?;
        let reply = match line.get(..4).map(<[u8]>::to_ascii_uppercase).as_deref() {
            Some(b"EHLO") => "250-demo\r\n250-8BITMIME\r\n250 SMTPUTF8\r\n",
            Some(verb @ (b"MAIL" | b"RCPT")) => {
                if verb == b"MAIL" {
                    envelope.clear();
                }
                envelope.extend([&b"X-Envelope: "[..], &line].concat());
                "250 OK\r\n"
            }
            Some(b"DATA") => {
                output.write_all(b"354 Go ahead\r\n")?;
                store(input, &envelope, directory)?;
                "250 Stored\r\n"
            }
            Some(b"QUIT") => return output.write_all(b"221 Bye\r\n"),
            _ => "250 OK\r\n",
        };
        output.write_all(reply.as_bytes())?;
    }
}

/// The file gets its name once it is complete.
fn store(input: &mut impl BufRead, envelope: &[u8], directory: &Path) -> io::Result<()> {
    let time = server::Machine::timestamp().0;
    let partial = directory.join(format!("{time}-{:08x}.part", u32::from_le_bytes(host::random())));
    let mut file = io::BufWriter::new(File::create(&partial)?);
    file.write_all(envelope)?;
    loop {
        match read_line(input)?.as_slice() {
            b".\r\n" => break,
            line => file.write_all(line.trim_prefix(b"."))?,
        }
    }
    file.flush()?;
    fs::rename(&partial, partial.with_extension("eml"))
}

fn read_line(input: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    match input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_is_stored_with_its_envelope() {
        let directory = tempfile::tempdir().expect("a directory");
        let session =
            "EHLO a\r\nMAIL FROM:<>\r\nRCPT TO:<b@example.net>\r\nDATA\r\n\r\n..text\r\n.\r\nQUIT\r\n";
        let mut replies = Vec::new();
        converse(&mut session.as_bytes(), &mut replies, directory.path()).expect("a session");
        assert!(replies.ends_with(b"250 Stored\r\n221 Bye\r\n"));
        let file = fs::read_dir(directory.path()).expect("listed").flatten().next();
        assert_eq!(
            fs::read_to_string(file.expect("a file").path()).expect("read"),
            "X-Envelope: MAIL FROM:<>\r\nX-Envelope: RCPT TO:<b@example.net>\r\n\r\n.text\r\n"
        );
    }
}
