//! Random histories of an account.

use accounts::AccountRouter;
use mailstore::annotation::{Annotate, AnnotationChange, EntryName};
use mailstore::border::BorderCommand;
use mailstore::command::{AccountCommand, Command, MailboxCommand, MessageCommand, NewDelivery};
use mailstore::flags::{FlagOperation, Keyword, NamedFlags, SystemFlag};
use mailstore::forwarding::{Forward, ForwardingCommand, Vacation};
use mailstore::import::tracked::{ImportOrigin, ImportStep, SourceId, TrackedImport};
use mailstore::import::{ImportedMailbox, Uidl};
use mailstore::login::ProtocolSwitch;
use mailstore::login::{AppPasswordName, LoginChange, LoginRules, Protocols};
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::MailboxName;
use mailstore::ports::{AccountSelector, Administration, Import, MessageWithContent};
use mailstore::rights::{GrantChange, Grantee, Rights};
use mailstore::script::{ScriptCommand, ScriptName, TrackingKey, TrackingRecord};
use mailstore::time::{InternalDate, Timestamp};
use mailstore::virtual_mailbox::{SavedSearch, SearchChange};
use mailstore::{AccountId, ModSeq, StoreError, UidSet, UidValidity};
use simulation::Random;

use crate::support::{address, flagged, mail, messages_at_most, name, uid};
use crate::virtual_mailboxes::subject;

pub(super) const FRIEND: &str = "friend@example.org";
const NAMES: [&str; 6] = ["INBOX", "Sent", "Work", "Work/2026", "Lists/rust", "Lists"];

pub(super) fn grant(mailbox: MailboxName, account: AccountId, to: &str) -> MailboxCommand {
    MailboxCommand::Grant(GrantChange {
        mailbox,
        to: Grantee::Account { account, address: address(to) },
        denied: false,
        removed: Rights::NONE,
        added: Rights::READ,
    })
}

/// Makes random changes to `owner`, which shares mailboxes with `friend`.
pub(super) struct History {
    pub(super) router: AccountRouter,
    pub(super) random: Random,
    pub(super) owner: AccountId,
    pub(super) friend: AccountId,
}

impl History {
    pub(super) async fn extend(&mut self, steps: usize) {
        for _ in 0..steps {
            let outcome = self.step().await;
            assert!(matches!(outcome, Ok(()) | Err(StoreError::Rejected(_))), "{outcome:?}");
        }
    }

    /// Creates the parent mailboxes that are missing. A restore does so too, which is a documented exception.
    pub(super) async fn create_parents(&self) {
        let account = AccountSelector::Id(self.owner);
        for parent in ["Work", "Lists"] {
            let outcome = self.router.mailbox_create(&account, name(parent), SpecialUse::NONE).await;
            assert!(matches!(outcome, Ok(_) | Err(StoreError::Rejected(_))), "{outcome:?}");
        }
    }

    async fn step(&mut self) -> Result<(), StoreError> {
        let (account, label) = (AccountSelector::Id(self.owner), format!("label{}", self.random.below(3)));
        let tree = self.router.mailbox_list(&account).await?;
        let mailboxes: Vec<_> = tree.entries.into_iter().filter_map(|entry| entry.mailbox).collect();
        let mailbox = self.choose(&mailboxes);
        let command = match self.random.below(16) {
            0 => {
                return self
                    .router
                    .alias_add(&account, address(&format!("{label}@example.org")))
                    .await
                    .map(drop);
            }
            1 => {
                let name = AppPasswordName::parse(&label).expect("a name");
                return self.router.app_password_add(&account, name, Protocols::ALL).await.map(drop);
            }
            2..=4 => return self.import(&account).await,
            5..=8 => Command::Message(self.message_command(&mailbox)),
            9..=13 => Command::Mailbox(self.mailbox_command(mailbox.name)),
            _ => self.account_command(&label),
        };
        self.router.restore_part(self.owner, command).await
    }

    fn choose<T: Clone>(&mut self, choices: &[T]) -> T {
        self.random.pick(choices).expect("a choice").clone()
    }

    fn flags(&mut self) -> NamedFlags {
        NamedFlags {
            keywords: Vec::from_iter(self.choose(&[None, Keyword::new("$Forwarded"), Keyword::new("Todo")])),
            ..flagged(self.choose(&[SystemFlag::Seen, SystemFlag::Deleted]))
        }
    }

    async fn import(&mut self, account: &AccountSelector) -> Result<(), StoreError> {
        let origin = ImportOrigin {
            source: SourceId([self.choose(&[1, 2]); 16]),
            mailbox: name(self.choose(&NAMES)),
            uid_validity: UidValidity::MIN,
        };
        let open = ImportStep::Open(ImportedMailbox {
            name: origin.mailbox.clone(),
            special_use: SpecialUse::NONE,
            subscribed: self.random.chance(50),
            uid_validity: Some(origin.uid_validity),
            uid_next: None,
            highest_modseq: ModSeq::ZERO,
        });
        let mailbox =
            self.router.import_step(account, TrackedImport::new(origin.clone(), open)).await?.mailbox;
        let first = self.choose(&[1_u32, 3, 63, 1023]);
        let messages = (first..first + 3).map(|number| MessageWithContent {
            content: mail("Imported", &number.to_string()).into(),
            flags: self.flags(),
            internal_date: InternalDate { seconds: number.into(), zone_minutes: 60 },
            saved: None,
            uid: Some(uid(number)),
            uidl: self.choose(&[None, Uidl::parse(&format!("uidl{number}"))]),
        });
        let add = ImportStep::Messages { mailbox, messages: messages.collect() };
        self.router.import_step(account, TrackedImport::new(origin, add)).await.map(drop)
    }

    fn message_command(&mut self, mailbox: &Mailbox) -> MessageCommand {
        let uids = UidSet::range(uid(self.choose(&[1, 2, 4])), uid(self.choose(&[4, 64, 9_999])));
        let (mailbox, target) = (mailbox.id, name(self.choose(&NAMES)));
        match self.random.below(4) {
            0 => MessageCommand::Expunge { mailbox, uids: None },
            1 => MessageCommand::Move { mailbox, uids, target },
            2 => MessageCommand::Copy {
                mailbox,
                uids,
                target,
                trash_allowance: Default::default(),
                requires_all: false,
            },
            _ => MessageCommand::Store {
                mailbox,
                uids,
                operation: FlagOperation::Replace,
                flags: self.flags(),
                unchanged_since: None,
            },
        }
    }

    fn mailbox_command(&mut self, existing: MailboxName) -> MailboxCommand {
        let name = name(self.choose(&NAMES));
        let mut annotate = Annotate {
            mailbox: Some(existing.clone()),
            user: self.owner,
            changes: Vec::new(),
            special_use: None,
            search: None,
        };
        match self.random.below(8) {
            0 => MailboxCommand::Create { name, special_use: SpecialUse::NONE },
            1 => MailboxCommand::Delete { name },
            2 => MailboxCommand::Rename { from: existing, to: name },
            3 => MailboxCommand::Subscribe { name, subscribed: self.random.chance(50) },
            4 => grant(existing, self.friend, FRIEND),
            5 => {
                annotate.search =
                    Some(SearchChange::Show(SavedSearch { key: subject("Imported"), mailboxes: Vec::new() }));
                MailboxCommand::Annotate(annotate)
            }
            _ => {
                match self.random.below(3) {
                    0 => annotate.mailbox = None,
                    1 => annotate.user = self.friend,
                    _ => {}
                }
                annotate.changes.push(AnnotationChange {
                    entry: EntryName::parse(self.choose(&["/private/comment", "/shared/comment"]))
                        .expect("an entry"),
                    value: Some(self.random.draw().to_string().into()),
                });
                MailboxCommand::Annotate(annotate)
            }
        }
    }

    fn account_command(&mut self, label: &str) -> Command {
        let name = ScriptName::parse(label).expect("a name");
        match self.random.below(10) {
            6 => Command::Account(AccountCommand::ChangeLogin(LoginChange::RecordLogin(Timestamp(
                self.random.below(100),
            )))),
            7 => Command::Account(AccountCommand::Border(BorderCommand::SwitchProtocols {
                switch: ProtocolSwitch {
                    on: Protocols::NONE,
                    off: Protocols::from_bits(self.choose(&[2, 8])),
                },
                is_by_customer: self.random.chance(70),
            })),
            8 => Command::Account(AccountCommand::Forwarding(ForwardingCommand::SetForward(Forward {
                targets: [address(&format!("{label}@example.net")).into()].into(),
                keeps_copy: true,
            }))),
            9 => {
                Command::Account(AccountCommand::Forwarding(ForwardingCommand::SetVacation(Some(Vacation {
                    subject: None,
                    text: label.to_owned(),
                    start: None,
                    end: None,
                }))))
            }
            0 => Command::Script(ScriptCommand::Put {
                name,
                content: format!("# {}", self.random.draw()).into(),
                replace: true,
            }),
            1 => Command::Script(ScriptCommand::Activate(Some(name))),
            2 => Command::Account(AccountCommand::SetLimits(messages_at_most(self.random.below(100)))),
            3 => Command::Account(AccountCommand::SetSuspended(self.random.chance(20))),
            4 => Command::Account(AccountCommand::ChangeLogin(LoginChange::SetRules(LoginRules {
                protocols: Protocols::ALL,
                networks: vec!["192.0.2.0/24".parse().expect("a network")],
            }))),
            _ => Command::Message(MessageCommand::Deliver(NewDelivery {
                tracking_records: vec![TrackingRecord {
                    key: TrackingKey([self.choose(&[1, 2]); 16]),
                    until: Timestamp(1 << 50),
                    was_known: false,
                }],
                ..NewDelivery::default()
            })),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn restore_that_finds_nothing_at_its_time_says_why() {
    let site = super::Site::new().await;
    site.add("ada@example.org", &[]).await;
    site.back_up().await;
    let clock = &site.world.first().environment;
    for (minutes, cause) in [(0, "no such mail at that time"), (600, "behind this machine's")] {
        // The machine's clock was slow at the first boot, and is corrected.
        clock.set_clock_forward(std::time::Duration::from_mins(minutes));
        let mut request = super::account("ada@example.org");
        request.at = Some(mailstore::undelete::PointInTime::At(replicas::Environment::now(&**clock)));
        let steps = site.restore(request).await.expect("a report");
        assert!(steps[0].failures.concat().contains(cause), "{steps:?}");
    }
}
