//! The interface to the service manager: sd_notify(3) state reports, and the directories that it creates.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::time::Duration;

/// A state to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Serving clients.
    Ready,
    /// Shutting down gracefully.
    Stopping,
    /// Still starting or stopping: the timeout must not end within this time from now.
    Progressing(Duration),
}

/// Notifies the service manager, if it provided a socket.
pub fn notify(state: State) {
    // This variable belongs to the service manager's protocol rather than the settings, so it is read here.
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    if let Err(error) = send(&socket, state) {
        tracing::warn!(%error, "failed to notify the service manager");
    }
}

/// Returns the directory that the service manager created for this process and names in `variable`.
pub fn service_directory(variable: &str) -> Option<PathBuf> {
    // These variables belong to the service manager's protocol rather than the settings, so they are read here. A child
    // of another service inherits that service's values, which must be ignored.
    let started = std::env::var("SYSTEMD_EXEC_PID").ok();
    if started.is_some_and(|process| process != std::process::id().to_string()) {
        return None;
    }
    std::env::split_paths(&std::env::var_os(variable)?).next()
}

fn send(socket: &OsStr, state: State) -> io::Result<()> {
    let sender = UnixDatagram::unbound()?;
    let message = match state {
        State::Ready => "READY=1\n".to_owned(),
        State::Stopping => "STOPPING=1\n".to_owned(),
        State::Progressing(time) => {
            // The next report follows soon, so this one need not wait for a full queue.
            sender.set_nonblocking(true)?;
            format!("EXTEND_TIMEOUT_USEC={}\n", time.as_micros())
        }
    };
    let address = match socket.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    sender.send_to_addr(message.as_bytes(), &address)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_manager_receives_notifications() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let manager = UnixDatagram::bind(&path).expect("a socket");
        send(path.as_os_str(), State::Ready).expect("sent");
        send(path.as_os_str(), State::Stopping).expect("sent");
        send(path.as_os_str(), State::Progressing(Duration::from_secs(90))).expect("sent");
        let mut heard = [0; 64];
        for expected in [&b"READY=1\n"[..], b"STOPPING=1\n", b"EXTEND_TIMEOUT_USEC=90000000\n"] {
            let length = manager.recv(&mut heard).expect("a message");
            assert_eq!(&heard[..length], expected);
        }
    }

    #[test]
    fn missing_socket_is_an_error() {
        assert!(send(OsStr::new("/nonexistent/notify"), State::Ready).is_err());
    }
}
