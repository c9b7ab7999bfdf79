//! Binds Unix sockets at configured paths. An existing file is never removed unless it is a stale socket that nothing
//! listens on.

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::Path;

use rustix::fs::{Mode, fchmod};
use socket2::{Domain, SockAddr, Socket, Type};
use tokio::net::UnixListener;

/// The listen backlog.
const BACKLOG: i32 = 1024;

/// Listens on a socket with this mode; connecting requires write permission.
///
/// # Errors
///
/// Fails if the path is occupied or the socket cannot be created.
pub fn listen(path: &Path, mode: u32) -> io::Result<UnixListener> {
    clear(path)?;
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    // The file inherits the socket's mode, so no other user can connect before the chmod below. That chmod is still
    // needed, because the umask narrows this mode.
    fchmod(&socket, Mode::from_raw_mode(mode))?;
    socket.bind(&SockAddr::unix(path)?)?;
    fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
    socket.listen(BACKLOG)?;
    UnixListener::from_std(socket.into())
}

/// Removes a stale socket.
fn clear(path: &Path) -> io::Result<()> {
    let taken = |kind, reason: &'static str| Err(io::Error::new(kind, reason));
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.file_type().is_socket() => {}
        Ok(_) => {
            return taken(
                io::ErrorKind::AlreadyExists,
                "the path exists and is not a socket; refusing to remove it",
            );
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    }
    match connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        // `WouldBlock` means a live listener with a full backlog.
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
        Ok(()) | Err(_) => taken(io::ErrorKind::AddrInUse, "another process is listening on this socket"),
    }
}

fn connect(path: &Path) -> io::Result<()> {
    let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.connect(&SockAddr::unix(path)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_stale_socket_is_replaced() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("admin.sock");
        let refused = |path: &Path| listen(path, 0o600).expect_err("refused").kind();
        let mode = || fs::metadata(&path).expect("a socket").permissions().mode() & 0o777;
        let first = listen(&path, 0o660).expect("made");
        assert_eq!(mode(), 0o660);
        assert_eq!(refused(&path), io::ErrorKind::AddrInUse);
        connect(&path).expect("it is still there");
        drop(first);
        let _second = listen(&path, 0o600).expect("replaces the stale socket");
        assert_eq!(mode(), 0o600);

        let file = directory.path().join("important");
        fs::write(&file, "mail").expect("written");
        let link = directory.path().join("link");
        std::os::unix::fs::symlink(&file, &link).expect("made");
        for taken in [&file, &link, &directory.path().to_owned()] {
            assert_eq!(refused(taken), io::ErrorKind::AlreadyExists);
        }
        assert_eq!(fs::read(&link).expect("still there"), b"mail");
    }
}
