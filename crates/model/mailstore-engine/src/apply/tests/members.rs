//! Members, their notices, and the conversion of a team address.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;
use mailstore::border::BorderCommand;
use mailstore::forwarding::ForwardingError;
use mailstore::limits::MEMBERS_MAX;
use mailstore::login_method::LoginMethod;
use mailstore::members::{Conversion, MEMBER_RIGHTS, Members, MembersCommand, MembersError};
use mailstore::rights::{GrantChange, Grantee, Rights};
use mailstore::sharing::{SharingPolicy, SharingRules, Visitor};
use mailstore::support::{Attribution, SupportCommand};
use mailstore::target::{BoundTargets, Target};
use mailstore::transfer::TransferCommand;

fn address(text: &str) -> Address {
    Address::parse(text).expect("an address")
}

fn id(user: u8) -> AccountId {
    AccountId([100 + user; 16])
}

fn users(all: impl IntoIterator<Item = u8>) -> Members {
    let member = |user| (id(user), address(&format!("user-{user}@example.org")));
    all.into_iter().map(member).collect()
}

fn visitor(user: u8, domain: &str, policy: SharingPolicy) -> Visitor {
    let rules = SharingRules { policy, public_account: None };
    Visitor { account: id(user), party: rules.party(&address(&format!("user@{domain}")), None), rules }
}

fn colleague(user: u8) -> Visitor {
    visitor(user, "example.org", SharingPolicy::Domain)
}

fn change(added: Members, removed: Members) -> Command {
    Command::Account(AccountCommand::Members(MembersCommand::Change { added, removed }))
}

fn grant(user: u8, mailbox: &str, denied: bool, added: Rights) -> Command {
    let (account, address) = users([user]).pop_first().expect("a user");
    Command::Mailbox(MailboxCommand::Grant(GrantChange {
        mailbox: name(mailbox),
        to: Grantee::Account { account, address },
        denied,
        removed: Rights::ALL,
        added,
    }))
}

impl Fixture {
    fn with_member() -> Self {
        let mut fixture = Self::new();
        assert_eq!(fixture.run(change(users([0]), users([]))), Ok(Reply::Done));
        fixture
    }

    fn rights_of(&self, user: &Visitor, mailbox: &str) -> Rights {
        let found = read::rights(&self.rows, user, &MailboxRef::Name(name(mailbox)));
        found.expect("intact rows").unwrap_or_default()
    }

    fn visible_to(&self, user: &Visitor) -> Vec<String> {
        let access = read::access(&self.rows, user, None).expect("intact rows");
        let mailboxes = access.into_iter().flat_map(|access| access.mailboxes);
        mailboxes.map(|one| one.mailbox.name.to_string()).collect()
    }

    /// Delivers the queued notices to `told`, which has the accounts that know of this one.
    fn send_notices(&mut self, told: &mut BTreeMap<AccountId, Option<Address>>) {
        while let Some(notice) = read::next_sharing_notice(&self.rows).expect("intact rows") {
            told.remove(&notice.account);
            told.extend(notice.shares.then_some((notice.account, notice.member_of)));
            let acknowledged =
                TransferCommand::SharingAcknowledged { account: notice.account, number: notice.number };
            assert_eq!(self.run(Command::Transfer(acknowledged)), Ok(Reply::Done));
        }
        assert_eq!(read::has_transfers(&self.rows), Ok(false));
    }
}

#[test]
fn member_has_rights_in_every_mailbox_and_acls_only_add() {
    let mut fixture = Fixture::with_member();
    let member = colleague(0);
    fixture.create("Later").expect("created");
    assert_eq!(fixture.visible_to(&member), ["INBOX", "Sent", "Later"]);
    assert_eq!(fixture.rights_of(&member, "Later"), MEMBER_RIGHTS);
    assert_eq!(read::all_grants(&fixture.rows), Ok(Vec::new()));
    for (user, expected) in [(&member, MEMBER_RIGHTS), (&colleague(1), Rights::NONE)] {
        assert_eq!(read::rights_above(&fixture.rows, user, &name("Top")), Ok(expected));
    }
    fixture.run(grant(0, "Sent", false, Rights::ADMINISTER)).expect("granted");
    assert_eq!(fixture.rights_of(&member, "Sent"), Rights::ALL);
    assert_eq!(fixture.run(grant(0, "INBOX", true, Rights::ALL)), Err(Rejection::NotPermitted));
    fixture.run(grant(1, "INBOX", true, Rights::ALL)).expect("denied");
    fixture.run(change(users([1]), users([]))).expect("added");
    assert_eq!(fixture.visible_to(&colleague(1)), ["INBOX", "Sent", "Later"]);
    assert_eq!(read::has_rights_in_any_mailbox(&fixture.rows, &member, Rights::INSERT), Ok(true));
}

#[test]
fn borders_block_a_member_at_each_use() {
    let fixture = Fixture::with_member();
    for blocked in
        [visitor(0, "example.org", SharingPolicy::Off), visitor(0, "example.net", SharingPolicy::Anywhere)]
    {
        assert_eq!(fixture.rights_of(&blocked, "INBOX"), Rights::NONE);
        assert_eq!(fixture.visible_to(&blocked), [""; 0]);
        assert_eq!(read::rights_above(&fixture.rows, &blocked, &name("Top")), Ok(Rights::NONE));
        assert_eq!(read::has_rights_in_any_mailbox(&fixture.rows, &blocked, Rights::ALL), Ok(false));
    }
}

#[test]
fn members_are_bounded_and_keep_the_account_in_their_domain() {
    let mut fixture = Fixture::with_member();
    let most = u8::try_from(MEMBERS_MAX).expect("a small limit");
    assert_eq!(fixture.run(change(users(0..=most), users([]))), Err(MembersError::TooMany.into()));
    let abroad = address("demo@example.net");
    let rename = BorderCommand::BeginRename { from: address("demo@example.org"), to: abroad.clone() };
    for crossing in [
        change([(id(1), abroad.clone())].into(), users([])),
        Command::Account(AccountCommand::Border(rename)),
        Command::Account(AccountCommand::SetAddress(abroad)),
    ] {
        assert_eq!(fixture.run(crossing), Err(MembersError::CrossesDomain.into()));
    }
}

#[test]
fn restore_is_refused_for_a_removed_member() {
    let mut fixture = Fixture::with_member();
    let restore = |user| {
        let (account, address) = users([user]).pop_first().expect("a user");
        Command::Account(AccountCommand::Members(MembersCommand::Restore(account, address)))
    };
    fixture.run(change(users([]), users([0]))).expect("removed");
    assert_eq!(fixture.run(restore(0)), Err(MembersError::WasRemoved.into()));
    assert_eq!(fixture.run(restore(1)), Ok(Reply::Done));
    assert_eq!(read::members(&fixture.rows), Ok(users([1])));
}

#[test]
fn conversion_needs_the_same_targets_and_fails_a_delivery_that_was_decided_before() {
    let mut fixture = Fixture::new();
    let targets: BoundTargets = [Target::from(address("user-0@example.org"))].into();
    let convert = |targets| {
        Command::Account(AccountCommand::Members(MembersCommand::Convert(Box::new(Conversion {
            targets,
            members: users([0]),
            forward: BoundTargets::new(),
            limits: QuotaLimits::default(),
            mailboxes: vec![(name("Trash"), SpecialUse::TRASH)],
        }))))
    };
    let make_team = Command::Account(AccountCommand::Forwarding(ForwardingCommand::MakeTeam {
        creates: None,
        targets: targets.clone(),
        is_from_source: false,
    }));
    fixture.run(make_team.clone()).expect("a team");
    assert_eq!(fixture.run(change(users([0]), users([]))), Err(ForwardingError::IsTeam.into()));
    assert_eq!(fixture.run(convert(BoundTargets::new())), Err(Rejection::DecisionConflict));
    let team = read::account(&fixture.rows).expect("intact rows").expect("an account");
    assert_eq!(fixture.run(convert(targets)), Ok(Reply::Done));
    assert_eq!(fixture.visible_to(&colleague(0)), ["INBOX", "Sent", "Trash"]);
    let converted = read::account(&fixture.rows).expect("intact rows");
    assert_eq!(converted.map(|account| account.credentials.login_method()), Some(LoginMethod::MembersOnly));
    assert_eq!(read::forwarding(&fixture.rows), Ok(Default::default()));
    assert_eq!(fixture.run(make_team), Err(ForwardingError::NotTeam.into()));

    let mut late = fixture.entry(Command::Message(MessageCommand::Deliver(NewDelivery::default())));
    late.policy = Some(EntryPolicy {
        attribution: Some(
            Attribution { credentials_version: Some(team.credentials_version), ..Attribution::default() }
                .into(),
        ),
        ..EntryPolicy::default()
    });
    assert_eq!(fixture.apply(&late).reply, Err(Rejection::DecisionConflict));
}

proptest! {
    /// Whatever happens to grants and to the account, exactly its members have their rights and know its address.
    #[test]
    fn rights_and_notices_follow_the_members(steps in proptest::collection::vec((0..11_u8, 0..3_u8, any::<bool>()), 1..40)) {
        let mut fixture = Fixture::new();
        let mut members = BTreeSet::new();
        let mut grantees = BTreeSet::new();
        let mut own = address("demo@example.org");
        let mut is_removed = false;
        let mut told = BTreeMap::new();
        for (kind, user, sends_notices) in steps {
            let renamed = address(&format!("demo-{user}@example.org"));
            let command = match kind {
                0 | 1 => change(users([user]), users([])),
                2 => change(users([]), users([user])),
                3 => grant(user, "Sent", false, Rights::LOOKUP),
                4 => grant(user, "Sent", false, Rights::NONE),
                5 => Command::Account(AccountCommand::DropShares(id(user))),
                6 => Command::Account(AccountCommand::Support(SupportCommand::Secure {
                    credentials: Some(Credentials::default()),
                    is_temporary: false,
                })),
                7 => Command::Account(AccountCommand::SetAddress(renamed.clone())),
                8 if is_removed => Command::Account(AccountCommand::Restore),
                8 => Command::Account(AccountCommand::Remove { purge_after: START }),
                9 => Command::Transfer(TransferCommand::RemoveGrantee(id(user))),
                _ => Command::Account(AccountCommand::RenewUidValidity),
            };
            let outcome = fixture.run(command);
            prop_assert_eq!(outcome.is_err(), is_removed && matches!(kind, 0 | 1 | 3 | 4 | 6));
            match kind {
                _ if outcome.is_err() => {}
                0 | 1 => members.extend([user]),
                2 => members.retain(|member| *member != user),
                3 => grantees.extend([user]),
                4 | 5 => grantees.retain(|grantee| *grantee != user),
                6 => grantees.clear(),
                7 => own = renamed,
                8 => is_removed = !is_removed,
                9 => {
                    members.remove(&user);
                    grantees.remove(&user);
                    told.remove(&id(user));
                }
                _ => {}
            }
            for user in 0..3 {
                let expected = if members.contains(&user) && !is_removed { MEMBER_RIGHTS } else { Rights::NONE };
                prop_assert_eq!(fixture.rights_of(&colleague(user), "INBOX"), expected);
            }
            if sends_notices {
                fixture.send_notices(&mut told);
                let knowing = members.union(&grantees).filter(|_| !is_removed);
                let expected = knowing.map(|user| (id(*user), members.contains(user).then(|| own.clone())));
                prop_assert_eq!(&told, &expected.collect::<BTreeMap<_, _>>());
            }
        }
    }
}
