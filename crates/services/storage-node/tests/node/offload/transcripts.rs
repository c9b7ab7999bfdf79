//! Plays the IMAP transcripts while all mail is offloaded again before each line.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use mailstore::command::MailboxCommand;
use mailstore::mailbox::SpecialUse;
use simulation::{SimBucket, World, WorldOptions};
use testkit::transcript::{Connect, Credentials, ReplayOutcome, Stream, Transcript, play};

use super::{claimed, enable, offload_all};
use crate::filtering::filter;
use crate::support::{DEMO, name};

const PASSWORD: &str = "secret";

struct Server {
    world: World,
    packed: AtomicU64,
}

#[async_trait]
impl Connect for Server {
    async fn connect(&self) -> std::io::Result<Box<dyn Stream>> {
        Ok(Box::new(self.world.proxies.connect("proxy").expect("the proxy runs").0))
    }

    async fn prepare(&self) {
        self.packed.fetch_add(offload_all(&self.world).await, Ordering::Relaxed);
    }
}

/// Returns the mismatch, if any, and the number of bodies that were offloaded.
async fn outcome(transcript: &Transcript) -> (Result<ReplayOutcome, String>, u64) {
    let mut world = World::new(&WorldOptions { groups: 2, has_topology: true, ..WorldOptions::single(1) });
    enable(&mut world.machine_mut("node-1").options, &SimBucket::new(1));
    world.filter_deliveries(&(filter(&[]) as _));
    world.boot_all().await.expect("the node boots");
    for user in [DEMO, "user@example.org"] {
        world.add_account(user, PASSWORD).await.expect("an account");
        // The default mailboxes of a real server.
        let mut session = world.session(user, PASSWORD).await.expect("a login");
        for (text, special_use) in [("Junk", SpecialUse::JUNK), ("Archive", SpecialUse::ARCHIVE)] {
            let create = MailboxCommand::Create { name: name(text), special_use };
            for command in [create, MailboxCommand::Subscribe { name: name(text), subscribed: true }] {
                session.mailbox(command).await.expect("changed");
            }
        }
    }
    claimed(&world).await;
    world.start_proxy("proxy");
    let server = Server { world, packed: AtomicU64::new(0) };
    let credentials = Credentials { user: DEMO.to_owned(), password: PASSWORD.to_owned() };
    let played = play(transcript, &server, &credentials, false).await;
    (played.map_err(|failure| failure.to_string()), server.packed.into_inner())
}

#[tokio::test(start_paused = true)]
async fn offloading_changes_no_response() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/transcripts");
    let paths = std::fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let (mut with_mail, mut failures) = (0, Vec::new());
    for path in paths.filter(|path| path.extension().is_some_and(|end| end == "imap")) {
        let transcript = Transcript::load(&path).expect("a transcript");
        // The others need settings of the proxy.
        if transcript.settings.is_empty() {
            let (played, packed) = outcome(&transcript).await;
            with_mail += u32::from(packed > 0);
            failures.extend((played != Ok(ReplayOutcome::Passed)).then_some(played));
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(with_mail > 50, "{with_mail}");
}
