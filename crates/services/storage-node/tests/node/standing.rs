//! Crosses every kind of login with every event that may end it. The table in the manual is the expected result.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use accounts::AccountRouter;
use admin_access::{Ports, TicketRefusal, TicketUse};
use backup_service::BackupService;
use mailstore::login::{AppPasswordName, ProtocolSwitch, Protocols};
use mailstore::ports::{
    Administration, Authentication, BoxStream, Login, LoginRequest, Mail, MtaDirectory, SaslOutcome,
    SecretChange, SessionNotice, SupportAdministration, TenantAdministration,
};
use mailstore::standing::{Ending, HeldLogin};
use mailstore::support::SendingVerdict;
use mailstore::{GroupId, StoreError};
use sasl::UserProfile;
use simulation::{World, WorldOptions, login_request};
use topology::{Command, Topology};

use crate::auto_provisioning::FakeSource;
use crate::domains::configure;
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address};

const MANUAL: &str = include_str!("../../../../../docs/operate/logins.md");
const NODE: &str = "node-1";

/// Declares the rows or columns of the table, with their labels.
macro_rules! labelled {
    ($name:ident { $($variant:ident = $label:literal,)+ }) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(crate) enum $name { $($variant),+ }

        impl $name {
            const ALL: &[(Self, &str)] = &[$((Self::$variant, $label)),+];
        }
    };
}

labelled!(Kind {
    Session = "Session",
    AppSession = "Session by app password",
    Master = "Master user's session",
    Sender = "SMTP",
    AppSender = "SMTP by app password",
    Ticket = "Console",
});

labelled!(Event {
    NewPassword = "A new password",
    Securing = "`account secure`",
    Suspension = "The account is suspended",
    DomainSuspension = "Its domain is suspended",
    Removal = "It is removed",
    NewRules = "Its protocols or networks change",
    KickOfAll = "All its sessions are ended",
    KickOfOne = "This session is ended",
    Revocation = "The app password is revoked",
    Rename = "The account is renamed",
    MasterPassword = "The master user gets a new password",
    MasterSuspension = "The master user is suspended",
    MasterKick = "The master user's sessions are ended",
    SourcePassword = "A new password in the identity source",
    SourceLock = "A lock in the identity source",
    SourceRemoval = "Removal from the identity source",
    Restart = "A restart or a change of leader",
    SlotMove = "A split or a slot move",
    Recovery = "`recover` or a takeover",
    Restore = "A restore into a new cluster",
});

/// These happen to the whole cluster, after all the others have happened to one account each.
const INTERLUDES: [Event; 4] = [Event::Restart, Event::SlotMove, Event::Recovery, Event::Restore];

/// Does not compile once the server has a kind of login or an ending that the table lacks.
#[expect(dead_code, reason = "only the compiler reads it")]
fn place_in_table(login: HeldLogin<'_>, ending: Ending) -> (Kind, Event) {
    let kind = match login {
        HeldLogin::Session(_) => Kind::Session,
        HeldLogin::Master { .. } => Kind::Master,
        HeldLogin::Sender(_) | HeldLogin::UnknownSender { .. } => Kind::Sender,
        HeldLogin::Ticket { .. } => Kind::Ticket,
    };
    let event = match ending {
        Ending::Inactive => Event::Suspension,
        Ending::Rules => Event::NewRules,
        Ending::Outdated => Event::NewPassword,
        Ending::AppPassword => Event::Revocation,
        Ending::Source => Event::SourceLock,
    };
    (kind, event)
}

/// Returns the cells of the manual's table, whose labels must be those of [`Kind`] and [`Event`].
fn table() -> BTreeMap<(Event, Kind), &'static str> {
    let (_, section) = MANUAL.split_once("## What ends a login").expect("the section");
    let lines = section.lines().skip_while(|line| !line.starts_with('|'));
    let rows = lines.take_while(|line| line.starts_with('|'));
    let rows =
        Vec::from_iter(rows.map(|row| Vec::from_iter(row.trim_matches('|').split('|').map(str::trim))));
    assert_eq!(rows[0][1..], Vec::from_iter(Kind::ALL.iter().map(|(_, label)| *label)));
    assert_eq!(rows.len() - 2, Event::ALL.len());
    let mut cells = BTreeMap::new();
    for (row, (event, label)) in rows[2..].iter().zip(Event::ALL) {
        assert_eq!((row[0], row.len()), (*label, Kind::ALL.len() + 1));
        cells.extend(Kind::ALL.iter().zip(&row[1..]).map(|((kind, _), cell)| ((*event, *kind), *cell)));
    }
    cells
}

/// Returns whether a login goes on after an event and an interlude, or `None` where the manual's notes leave that open.
fn is_expected_to_go_on(cell: &str, interlude: Option<&str>) -> Option<bool> {
    match (cell, interlude) {
        ("ends" | "ends³" | "reads³", _) | (_, Some("ends")) | ("ends¹", None) => Some(false),
        ("stays", None | Some("stays")) | ("stays²" | "stays³", None) => Some(true),
        ("ends¹" | "stays²" | "stays³", Some("stays")) => None,
        other => unreachable!("an unknown cell: {other:?}"),
    }
}

fn user_of(event: Event) -> &'static str {
    match event {
        Event::DomainSuspension => "user@suspended.example",
        _ => format!("{event:?}@users.example").to_lowercase().leak(),
    }
}

fn master_of(event: Event) -> String {
    format!("{event:?}@masters.example").to_lowercase()
}

fn phone() -> AppPasswordName {
    AppPasswordName::parse("phone").expect("a name")
}

fn client_of(kind: Kind) -> IpAddr {
    [192, 0, 2, kind as u8].into()
}

pub(crate) fn prepare(world: &mut World, source: &Arc<FakeSource>) {
    let machine = world.machine_mut(NODE);
    machine.identities = Arc::clone(source) as _;
    machine.options.node.masters = Event::ALL.iter().map(|(event, _)| address(&master_of(*event))).collect();
}

/// Returns a router that knows the feature level, as that of a storage node does.
fn informed_router(world: &World) -> AccountRouter {
    let router = world.router();
    if let Some((access, known)) = router.topology().zip(world.topology()) {
        access.known().learn(Topology::clone(&known));
    }
    router
}

fn ports(world: &World) -> Arc<Ports> {
    let router = informed_router(world);
    let backups = Arc::new(BackupService::new(&world.first_running().node, router.clone()));
    Arc::new(Ports::new(
        move |agent, by| router.acting_for(agent).attributed_to(by),
        backups,
        BTreeSet::new(),
    ))
}

/// One login to the account of an event.
pub(crate) struct Held {
    event: Event,
    kind: Kind,
    login: Login,
    hash_digest: Option<[u8; 32]>,
    /// Only some sessions receive notices. The calls of the others overtake their registration.
    notices: Option<BoxStream<SessionNotice>>,
}

impl Held {
    async fn log_in(world: &World, event: Event, kind: Kind, protocol: &'static str, password: &str) -> Self {
        let (user, master) = (user_of(event), master_of(event));
        let (acts_for, name) = if kind == Kind::Master { (user, &*master) } else { ("", user) };
        let request = LoginRequest { protocol, peer: client_of(kind), ..login_request(name, "PLAIN") };
        let mut exchange = world.router().begin_login(request).await.expect("an exchange");
        let outcome = exchange.respond(format!("{acts_for}\0{name}\0{password}").into()).await;
        let Ok(SaslOutcome::Success { login, .. }) = outcome else {
            unreachable!("{event:?}, {kind:?}: no login");
        };
        let source = ports(world).source_login(login.account, client_of(kind), None).await;
        let digest = source.expect("an answer").hash_digest;
        Self {
            event,
            kind,
            login,
            hash_digest: digest.map(|digest| digest[..].try_into().expect("32 bytes")),
            notices: None,
        }
    }

    fn is_session(&self) -> bool {
        matches!(self.kind, Kind::Session | Kind::AppSession | Kind::Master)
    }

    fn ticket(&self, is_change: bool) -> TicketUse {
        TicketUse {
            account: self.login.account,
            credentials_version: self.login.credentials_version,
            hash_digest: self.hash_digest,
            login_name: None,
            client: client_of(self.kind),
            is_change,
        }
    }

    async fn goes_on(&self, world: &World) -> bool {
        let router = world.router();
        match self.kind {
            Kind::Session | Kind::AppSession | Kind::Master => {
                match router.mailbox_tree(&self.login.caller(), None).await {
                    Ok(_) => true,
                    Err(StoreError::Unauthorized | StoreError::Rejected(_)) => false,
                    Err(error) => unreachable!("{:?}, {:?}: {error}", self.event, self.kind),
                }
            }
            Kind::Sender | Kind::AppSender => {
                let verdict = router.admit_sender(&self.login.address, client_of(self.kind), 1, true).await;
                verdict == Ok(SendingVerdict::Allowed)
            }
            Kind::Ticket => {
                ports(world).guard_for_ticket(self.ticket(true)).await.expect("an answer").is_ok()
            }
        }
    }
}

/// Adds the account of an event, and logs in to it in every way.
async fn log_in_everyone(world: &World, source: &FakeSource, event: Event) -> Vec<Held> {
    let (router, user) = (world.router(), user_of(event));
    if matches!(event, Event::SourcePassword | Event::SourceLock | Event::SourceRemoval) {
        source.users.lock().insert(user, UserProfile::new(address(user)));
        source.hashes.lock().insert(user, format!("{{PLAIN}}{PASSWORD}"));
        world.session(user, PASSWORD).await.expect("a first login");
    } else {
        world.add_account(user, PASSWORD).await.expect("an account");
    }
    world.add_account(&master_of(event), PASSWORD).await.expect("a master");
    let app = router.app_password_add(&by_address(user), phone(), Protocols::ALL).await;
    let app = app.expect("an app password");
    let sessions = Protocols::NAMES.into_iter().filter(|name| *name != Protocols::SUBMISSION);
    let mut ways =
        Vec::from_iter(sessions.chain([Protocols::JMAP]).map(|name| (Kind::Session, name, PASSWORD)));
    ways.extend([(Kind::AppSession, "imap", &**app), (Kind::Master, "imap", PASSWORD)].repeat(2));
    ways.extend([
        (Kind::Sender, Protocols::SUBMISSION, PASSWORD),
        (Kind::AppSender, Protocols::SUBMISSION, &**app),
        (Kind::Ticket, Protocols::SELF_SERVICE, PASSWORD),
    ]);
    assert!(Kind::ALL.iter().all(|(kind, _)| ways.iter().any(|way| way.0 == *kind)));
    let mut logins: Vec<Held> = Vec::new();
    for (kind, protocol, password) in ways {
        let mut held = Held::log_in(world, event, kind, protocol, password).await;
        if held.is_session() && logins.iter().all(|other| other.kind != kind) {
            held.notices = Some(router.session_notices(&held.login.caller()).await.expect("notices"));
        }
        logins.push(held);
    }
    logins
}

async fn cause(world: &World, source: &FakeSource, event: Event, logins: &[Held]) -> Result<(), StoreError> {
    let (router, name) = (informed_router(world), user_of(event));
    let (user, master) = (&by_address(name), &by_address(&master_of(event)));
    let secret = SecretChange::password("another long password");
    match event {
        Event::NewPassword => router.account_set_secret(user, secret).await?,
        Event::Securing => drop(router.account_secure(user, Some(secret)).await?),
        Event::Suspension => router.account_suspend(user, true).await?,
        Event::DomainSuspension => {
            configure(&router, "suspended.example", |settings| settings.is_suspended = true).await?
        }
        Event::Removal => drop(router.account_remove(user, None).await?),
        Event::NewRules => {
            let off = Protocols::named(["pop3"]).expect("a protocol");
            let switch = ProtocolSwitch { on: Protocols::NONE, off };
            router.account_switch_protocols(user, switch).await?;
        }
        Event::KickOfAll => drop(router.session_kick(user, None).await?),
        Event::KickOfOne => {
            for held in logins.iter().filter(|held| held.is_session()) {
                router.session_kick(user, Some(held.login.session)).await?;
            }
        }
        Event::Revocation => router.app_password_remove(user, &phone()).await?,
        Event::Rename => router.account_rename(user, address("new@users.example"), false).await?,
        Event::MasterPassword => router.account_set_secret(master, secret).await?,
        Event::MasterSuspension => router.account_suspend(master, true).await?,
        Event::MasterKick => drop(router.session_kick(master, None).await?),
        Event::SourcePassword => drop(source.hashes.lock().insert(name, "{PLAIN}another".to_owned())),
        Event::SourceLock => {
            source.users.lock().get_mut(name).expect("a user").restrictions.locked_by =
                Some("nologin".to_owned())
        }
        Event::SourceRemoval => drop(source.users.lock().remove(name)),
        Event::Restart | Event::SlotMove | Event::Recovery | Event::Restore => {}
    }
    Ok(())
}

/// Lets each event happen to an account of its own, and returns the logins from before.
pub(crate) async fn cause_all_events(world: &World, source: &FakeSource) -> Vec<Held> {
    until("the domain index", async || world.router().domain_list().await.ok()).await;
    let mut all = Vec::new();
    for (event, _) in Event::ALL {
        // The account of one interlude stands for an account to which nothing happens.
        if !INTERLUDES[1..].contains(event) {
            let logins = log_in_everyone(world, source, *event).await;
            cause(world, source, *event, &logins).await.expect("caused");
            all.extend(logins);
        }
    }
    all
}

/// Fails unless the logins go on as the table says.
pub(crate) async fn check(world: &World, logins: &mut [Held], interlude: Option<Event>) {
    for held in logins.iter_mut().filter(|held| interlude.is_some() && held.notices.is_some()) {
        // A proxy registers its sessions with the next leader.
        held.notices = world.router().session_notices(&held.login.caller()).await.ok();
    }
    // The node polls the accounts of master users.
    tokio::time::sleep(Duration::from_secs(5)).await;
    let (table, mut wrong) = (table(), BTreeSet::new());
    for held in logins {
        let after = interlude.map(|interlude| table[&(interlude, held.kind)]);
        let expected = is_expected_to_go_on(table[&(held.event, held.kind)], after);
        let goes_on = held.goes_on(world).await;
        if expected.is_some_and(|expected| expected != goes_on) {
            wrong.insert((held.event, held.kind, goes_on));
        }
    }
    assert!(wrong.is_empty(), "after {interlude:?}, whether these go on: {wrong:?}");
}

async fn site(source: &Arc<FakeSource>) -> World {
    let mut world = World::new(&WorldOptions { groups: 2, has_topology: true, ..WorldOptions::single(1) });
    prepare(&mut world, source);
    world.boot_all().await.expect("the node boots");
    until("a topology", async || world.topology()).await;
    world
}

/// Gives each group's accounts to the other one.
async fn swap_groups(world: &World, logins: &[Held]) {
    let before = world.topology().expect("a topology");
    for to in [GroupId(1), GroupId(2)] {
        let slots = logins.iter().map(|held| held.login.account.slot());
        let slots = slots.filter(|slot| before.slots.group_of(*slot) != to).collect();
        let begin = Command::BeginSlotMove { slots, to };
        let epoch = world.topology().expect("a topology").epoch;
        until("the move begins", async || world.administrator().submit(&begin).await.ok()?.ok()).await;
        until("the move ends", async || {
            world.topology().filter(|now| now.epoch > epoch && now.moves.is_empty())
        })
        .await;
    }
    let (after, slot) = (world.topology().expect("a topology"), logins[0].login.account.slot());
    assert_ne!(before.slots.group_of(slot), after.slots.group_of(slot));
}

/// `restore::logins` has the last interlude.
#[tokio::test(start_paused = true)]
async fn logins_end_as_the_manual_says() {
    let source = Arc::default();
    let mut world = site(&source).await;
    let mut logins = cause_all_events(&world, &source).await;
    check(&world, &mut logins, None).await;

    swap_groups(&world, &logins).await;
    check(&world, &mut logins, Some(Event::SlotMove)).await;

    world.kill(NODE).await;
    world.boot(NODE).await.expect("the node restarts");
    check(&world, &mut logins, Some(Event::Restart)).await;

    world.kill(NODE).await;
    Box::pin(world.recover(NODE)).await;
    world.boot(NODE).await.expect("the node restarts");
    check(&world, &mut logins, Some(Event::Recovery)).await;
}

#[tokio::test(start_paused = true)]
async fn only_a_lock_in_the_source_ends_the_other_logins() {
    let source: Arc<FakeSource> = Arc::default();
    let world = site(&source).await;
    for (event, refusal) in [
        (Event::SourcePassword, TicketRefusal::Unconfirmed),
        (Event::SourceRemoval, TicketRefusal::Unconfirmed),
        (Event::SourceLock, TicketRefusal::Ended),
    ] {
        let logins = log_in_everyone(&world, &source, event).await;
        let ticket = logins.last().expect("a ticket");
        let ports = ports(&world);
        let refusal_of = async |is_change| {
            let answer = ports.guard_for_ticket(ticket.ticket(is_change)).await;
            answer.expect("an answer").err()
        };
        let before = (source.users.lock().clone(), source.hashes.lock().clone());
        cause(&world, &source, event, &logins).await.expect("caused");
        assert_eq!(refusal_of(true).await, Some(refusal), "{event:?}");
        let goes_on = refusal != TicketRefusal::Ended;
        assert_eq!(refusal_of(false).await.is_none(), goes_on, "{event:?}");

        (*source.users.lock(), *source.hashes.lock()) = before;
        for held in &logins {
            assert_eq!(held.goes_on(&world).await, goes_on, "{event:?}, {:?}", held.kind);
        }
        let again = Held::log_in(&world, event, Kind::Ticket, Protocols::SELF_SERVICE, PASSWORD).await;
        assert!(again.goes_on(&world).await, "{event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn ticket_from_a_network_that_the_source_forbids_ends_nothing() {
    let source: Arc<FakeSource> = Arc::default();
    let world = site(&source).await;
    let logins = log_in_everyone(&world, &source, Event::SourceLock).await;
    if let Some(user) = source.users.lock().get_mut(user_of(Event::SourceLock)) {
        user.restrictions.rules.networks = vec!["192.0.2.0/24".parse().expect("a network")];
    }
    let elsewhere =
        TicketUse { client: [198, 51, 100, 1].into(), ..logins.last().expect("a ticket").ticket(true) };
    let answer = ports(&world).guard_for_ticket(elsewhere).await;
    assert_eq!(answer.expect("an answer").err(), Some(TicketRefusal::Unconfirmed));
    for held in &logins {
        assert!(held.goes_on(&world).await, "{:?}", held.kind);
    }
}

#[tokio::test(start_paused = true)]
async fn unreachable_source_defers_the_changes_of_a_ticket_and_ends_nothing() {
    let source: Arc<FakeSource> = Arc::default();
    let world = site(&source).await;
    let held = log_in_everyone(&world, &source, Event::SourceLock).await.pop().expect("a ticket");
    let ports = ports(&world);
    let is_admitted =
        async |is_change| ports.guard_for_ticket(held.ticket(is_change)).await.map(|guard| guard.is_ok());
    *source.is_unreachable.lock() = true;
    assert_eq!(is_admitted(false).await, Ok(true));
    assert!(matches!(is_admitted(true).await, Err(StoreError::Unavailable(_))));
    *source.is_unreachable.lock() = false;
    assert_eq!(is_admitted(true).await, Ok(true));

    let hides_changes = async || {
        let answer = ports.source_login(held.login.account, client_of(held.kind), None).await;
        answer.expect("an answer").hides_password_changes()
    };
    assert!(!hides_changes().await);
    source.hashes.lock().clear();
    assert!(hides_changes().await);
}
