//! Users whose every command must succeed in time, in a cluster whose groups all keep their quorum.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::Scripts;
use mailstore::ports::{Delivery, DeliveryEnvelope, DeliveryOutcome};
use mailstore::script::{ScriptCommand, ScriptName};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::connection::{CommandResult, Connection, ConnectionLost};
use crate::fixture::{Fixture, PASSWORD};
use crate::history::{Check, History};
use crate::nemesis::{Event, Plan, millis};
use crate::proxies::Proxies;
use crate::random::Random;
use crate::session::{PIECE_BYTES, Session};

/// The time within which a command must succeed. A silent peer is detected after eight seconds.
pub(crate) const SERVICE_TIME_MAX: Duration = Duration::from_secs(20);
/// Their proxy, which no fault hits.
const PROXY: &str = "proxy-service";
const USERS: usize = 5;
const SCRIPT: &str = r#"require "fileinto"; if header :contains "Subject" "delivered" { fileinto "Trash"; }"#;

/// One user, who shares INBOX with the others.
struct User {
    number: usize,
    session: Session,
    proxies: Proxies,
    random: Random,
    history: Arc<Mutex<History>>,
}

/// Creates the users, and has each work until the plan ends.
pub(crate) async fn check_service(
    fixture: &mut Fixture,
    clients: &mut JoinSet<()>,
    plan: &Plan,
) -> Result<(), StoreError> {
    // The simulated network has no relays, so two leaders that cannot reach each other transfer nothing.
    let transfers = !plan.iter().any(|(_, event)| matches!(event, Event::Partition(..)));
    fixture.world.start_proxy(PROXY);
    let mut users = Vec::new();
    for number in 0..USERS {
        fixture.world.add_account(&address(number), PASSWORD).await?;
    }
    for number in 0..USERS {
        let mut session = fixture.world.session_through(PROXY, &address(number), PASSWORD).await?;
        let name = ScriptName::parse("main").expect("invariant: a name");
        let put = ScriptCommand::Put {
            name: name.clone(),
            content: Bytes::from_static(SCRIPT.as_bytes()),
            replace: true,
        };
        for command in [put, ScriptCommand::Activate(Some(name))] {
            let request = session.request();
            session.router.change_scripts(&session.caller, request, command).await?;
        }
        let user = User {
            number,
            session,
            proxies: fixture.world.proxies.clone(),
            random: fixture.random.fork(),
            history: Arc::clone(&fixture.history),
        };
        user.share().await.ok_or(StoreError::unavailable("failed to share a mailbox"))?;
        users.push(user);
    }
    let end = Instant::now() + plan.last().map_or(Duration::ZERO, |(end, _)| *end);
    for mut user in users {
        clients.spawn(async move {
            while Instant::now() < end {
                sleep(millis(&mut user.random, 1000, 6000)).await;
                if user.work(transfers).await.is_none() {
                    return;
                }
            }
        });
    }
    Ok(())
}

impl User {
    async fn share(&self) -> Option<()> {
        let mut connection = self.log_in().await?;
        for other in (0..USERS).filter(|other| *other != self.number) {
            self.run(&mut connection, &format!("SETACL INBOX {} lri", address(other))).await?;
        }
        Some(())
    }

    /// Receives a message, stores another, and with `transfers` passes that to another account. Returns `None` after a violation.
    async fn work(&mut self, transfers: bool) -> Option<()> {
        let delivered = self.message("delivered");
        let (history, name) = (Arc::clone(&self.history), address(self.number));
        in_time(&history, &format!("a delivery to {name}"), self.deliver(delivered)).await?;
        let mut connection = self.log_in().await?;
        let message = self.message("appended");
        let append = async { accepted(connection.append("Drafts", message.as_bytes()).await) };
        in_time(&history, &format!("APPEND of {name}"), append).await?;
        let offset = 1 + usize::try_from(self.random.below(USERS as u64 - 1)).ok()?;
        let verb = if self.random.chance(50) { "COPY" } else { "MOVE" };
        let transfer = format!("{verb} * \"Other Users/{}/INBOX\"", address((self.number + offset) % USERS));
        for command in
            ["SELECT Drafts", "FETCH * (BODY.PEEK[])", "SEARCH SUBJECT appended", "STORE * +FLAGS (\\Seen)"]
        {
            self.run(&mut connection, command).await?;
        }
        if transfers {
            self.run(&mut connection, &transfer).await?;
        }
        Some(())
    }

    /// Some are too large for a log entry.
    fn message(&mut self, subject: &str) -> String {
        let lines = if self.random.chance(25) { 7000 } else { 1 };
        format!("Subject: {subject} {}\r\n\r\n{}", self.random.draw(), "some text\r\n".repeat(lines))
    }

    async fn log_in(&self) -> Option<Connection> {
        let name = address(self.number);
        let mut connection = Connection::open(&self.proxies, PROXY, &name, &self.history).await?;
        self.run(&mut connection, &format!("LOGIN {name} \"{PASSWORD}\"")).await?;
        Some(connection)
    }

    async fn run(&self, connection: &mut Connection, command: &str) -> Option<()> {
        let what = format!("{command} of {}", address(self.number));
        in_time(&self.history, &what, async { accepted(connection.command(command).await) }).await
    }

    async fn deliver(&mut self, message: String) -> Result<(), String> {
        let mut transaction = [0; 16];
        self.random.fill(&mut transaction);
        transaction[..6].copy_from_slice(&self.session.request().created.0.to_be_bytes()[2..]);
        let (router, recipient) =
            (&self.session.router, Address::parse(&address(self.number)).ok_or("invalid address")?);
        let failed = |error: &dyn std::fmt::Debug| format!("{error:?}");
        let recipient = router.resolve(&recipient.into(), 0).await.map_err(|error| failed(&error))?;
        let mut upload = Delivery::upload(router, &[recipient], message.len() as u64)
            .await
            .map_err(|error| failed(&error))?;
        for piece in message.as_bytes().chunks(PIECE_BYTES) {
            upload.push(piece.to_vec().into()).await.map_err(|error| failed(&error))?;
        }
        let envelope = DeliveryEnvelope { transaction, ..DeliveryEnvelope::default() };
        match upload.deliver(envelope).await.map_err(|error| failed(&error))?.next().await {
            Some((_, DeliveryOutcome::Done)) => Ok(()),
            outcome => Err(failed(&outcome)),
        }
    }
}

/// Records a violation unless the work succeeds in time.
async fn in_time(
    history: &Mutex<History>,
    what: &str,
    work: impl Future<Output = Result<(), String>>,
) -> Option<()> {
    let outcome = timeout(SERVICE_TIME_MAX, work).await;
    let outcome = outcome.unwrap_or_else(|_| Err(format!("no response within {SERVICE_TIME_MAX:?}")));
    outcome.map_err(|cause| history.lock().violation(Check::Service, format!("{what} failed: {cause}"))).ok()
}

fn accepted(result: Result<CommandResult, ConnectionLost>) -> Result<(), String> {
    let result = result.map_err(|ConnectionLost| "the connection was lost")?;
    result.is_ok().then_some(()).ok_or(result.status.text)
}

fn address(number: usize) -> String {
    format!("served{number}@example.org")
}
