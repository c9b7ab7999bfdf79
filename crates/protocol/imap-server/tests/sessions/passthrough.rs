//! Passthrough sessions for users who are served by a backend.

use std::sync::Arc;

use async_trait::async_trait;
use logins::{
    BackendConnection, BackendConnector, BackendCredentials, BackendLoginError, PassthroughConnector,
};
use mailstore::account::QuotaLimits;
use mailstore::backend::BackendServer;
use parking_lot::Mutex;
use testkit::transcript::ServerEvent;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::support::{PASSWORD, Server, USER, local_options, tagged};

/// A backend that accepts one password, and the connections that logged in with it.
#[derive(Default)]
struct OldServer(Mutex<Vec<DuplexStream>>);

#[async_trait]
impl BackendConnector for OldServer {
    async fn connect(
        &self,
        _: &BackendServer,
        visitor: BackendCredentials<'_>,
    ) -> Result<BackendConnection, BackendLoginError> {
        let password = visitor.password.ok_or(BackendLoginError::Unanswered)?;
        if password.expose() != b"another" {
            return Err(BackendLoginError::Refused);
        }
        let (stream, server) = tokio::io::duplex(1024);
        self.0.lock().push(server);
        Ok(BackendConnection { stream: Box::new(stream), capabilities: "IMAP4rev1 CHILDREN".to_owned() })
    }
}

#[tokio::test(start_paused = true)]
async fn session_is_passed_through_to_backend() {
    let old = Arc::new(OldServer::default());
    let mut options = local_options();
    options.logins.backends = Some(PassthroughConnector(Arc::clone(&old) as _));
    let server = Server::new(options, QuotaLimits::default());
    server.store.set_backend(USER, "imap.old.example.org");
    let mut peer = server.greeted().await;
    let refused = peer.command("a", &format!("LOGIN {USER} {PASSWORD}")).await;
    assert!(tagged(&refused).starts_with("a NO [AUTHENTICATIONFAILED]"), "{refused:?}");
    let login = peer.command("b", &format!("LOGIN {USER} another")).await;
    assert!(tagged(&login).starts_with("b OK [CAPABILITY IMAP4rev1 CHILDREN]"), "{login:?}");
    assert_eq!(server.store.sessions(), 1);
    let mut stream = old.0.lock().pop().expect("a connection");
    let serving = async {
        let mut received = [0; 11];
        stream.read_exact(&mut received).await.expect("a command");
        assert_eq!(&received, b"c XCHILDS\r\n");
        stream.write_all(b"c OK as ever\r\n").await.expect("a client");
    };
    let (reply, ()) = tokio::join!(peer.command("c", "XCHILDS"), serving);
    assert!(tagged(&reply).starts_with("c OK as ever"), "{reply:?}");
    drop(stream);
    assert!(matches!(peer.receive().await, ServerEvent::Closed));
}
