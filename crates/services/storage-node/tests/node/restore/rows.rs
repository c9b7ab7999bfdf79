//! A restored account has all rows of the original, except those that [`rule`] lists.

use std::collections::BTreeSet;

use mailstore::account::Account;
use mailstore::login::{AppPassword, AppPasswordNumber};
use mailstore::mailbox::Mailbox;
use mailstore::message::{EmailId, MessageRecord};
use mailstore::ports::Administration;
use mailstore::query::MailboxRef;
use mailstore::time::Timestamp;
use mailstore::{AccountId, MailboxId, ModSeq, UidSet, UidValidity};
use mailstore_engine::read::{self, ReadError};
use mailstore_engine::rows::{MemoryRows, ROW_KINDS};
use replicas::Replication;
use simulation::Random;

use super::history::{FRIEND, History};
use super::{Site, account, all_accounts};
use crate::support::{DEMO, by_address};

const SEEDS: u64 = 12;

/// How the rows of one kind are compared. Mailboxes get new IDs, so those are compared by name.
enum Rule {
    /// Keys and values are equal.
    Equal,
    /// Likewise, for keys that start with a mailbox ID.
    EqualByMailbox,
    /// The decoded values are equal, except for the fields that the function resets.
    Decoded(fn(&MemoryRows) -> Result<Vec<String>, ReadError>),
    /// The rows are not restored, or differ by design.
    Exception,
}

/// A new kind of row must be restored, and written by [`History`], or be listed here as an exception.
fn rule(kind: &str) -> Rule {
    const EXCEPTIONS: &[&[&str]] = &[
        // Not part of an account.
        &[
            "ADDRESS",
            "ARRIVAL",
            "HEADER",
            "SLOT",
            "DOMAIN",
            "MEMBER",
            "ALIAS_LINK",
            "REMOVED_LINK",
            "ADDRESS_INDEX",
            "ADDRESS_NODE",
            "SURVEY",
        ],
        // Serve the sessions and retries of the old cluster.
        &["EXPUNGE_LOG", "EXPUNGED", "EXPIRY", "REQUEST", "OUTCOME", "RECEIPT"],
        // Rebuilt from the ACLs and the saved searches.
        &["SHARING", "SHARER", "SOURCE_REFS", "BACK_REFS"],
        // A restore leaves out the removed members that it remembers. The tests in `members` compare the others.
        &["ACCOUNT_MEMBERS"],
        // Queued work that the old cluster may have done; reported.
        &[
            "TRANSFER",
            "OUTGOING",
            "OUTGOING_DUE",
            "OUTGOING_LOCAL_DUE",
            "IMAPSIEVE_EVENT",
            "WEBHOOK_QUEUE",
            "WEBHOOK_EVENT",
        ],
        // Deleted mail, as are the rows of `MailboxId::DELETED`; reported.
        &["DELETED", "REMOVAL"],
        // Personal data with a shorter life than backups.
        &["HISTORY_RINGS", "HISTORY_ITEM", "TALLIES"],
        // A restore creates those of the mail that it queues.
        &["SUBMISSION", "SUBMISSION_LOG"],
        // Secrets that the new account generates itself.
        &["ACCESS_KEY", "BODY_KEYS"],
        // Offloaded mail is restored to the nodes.
        &["PACK_COUNTERS", "PACK"],
        // Built again when JMAP is next used.
        &["EMAIL_INDEX", "INDEXED_EMAILS", "INDEXED_MAILBOXES", "THREAD_LINKS", "EMAIL_CHANGES"],
        // Also records the progress of the restore.
        &["IMPORTED"],
    ];
    match kind {
        "SCRIPTS" | "SCRIPT" | "ALIASES" | "LOGIN_RULES" | "TRACKING" | "TRACKING_EXPIRY" => Rule::Equal,
        "LAST_LOGIN" | "FORWARDING" => Rule::Equal,
        "ANNOTATION" | "GRANTS" | "IMPORT_ORIGIN" => Rule::EqualByMailbox,
        "COUNTERS" | "PROFILE" => Rule::Decoded(profile),
        "NAME" | "MAILBOX" | "VIRTUAL" => Rule::Decoded(mailboxes),
        "HOT" | "FIXED" | "UIDLS" => Rule::Decoded(messages),
        "APP_PASSWORDS" => Rule::Decoded(app_passwords),
        _ => {
            assert!(EXCEPTIONS.concat().contains(&kind), "no rule says how {kind} rows are restored");
            Rule::Exception
        }
    }
}

#[tokio::test(start_paused = true)]
async fn restored_account_equals_the_original() {
    let mut written = BTreeSet::new();
    for seed in 0..SEEDS {
        let old = Site::new().await;
        let mut history = History {
            router: old.world.router(),
            random: Random::new(seed),
            owner: old.add(DEMO, &["Sent"]).await,
            friend: old.add(FRIEND, &[]).await,
        };
        history.extend(70).await;
        let new = old.replace().await;
        // These changes are only in the log.
        history.extend(5).await;
        history.create_parents().await;
        old.back_up().await;
        let original = AccountRows::of(&old).await;
        written.extend(original.rows.iter().map(|(key, _)| key[0]));
        for request in [all_accounts(), account(DEMO)] {
            tokio::join!(new.stored_by(request.clone()), new.stored_by(request));
            let (expected, found) = (original.lines(), AccountRows::of(&new).await.lines());
            let (lost, added) =
                (Vec::from_iter(expected.difference(&found)), Vec::from_iter(found.difference(&expected)));
            assert!(expected == found, "seed {seed}: lost {lost:#?}, added {added:#?}");
        }
    }
    for (kind, number) in ROW_KINDS {
        assert!(
            matches!(rule(kind), Rule::Exception) || written.contains(number),
            "no history writes {kind} rows"
        );
    }
}

struct AccountRows {
    rows: MemoryRows,
    /// The IDs of [`DEMO`] and [`FRIEND`].
    ids: Vec<AccountId>,
}

impl AccountRows {
    async fn of(site: &Site) -> Self {
        let (router, mut ids) = (site.world.router(), Vec::new());
        for address in [DEMO, FRIEND] {
            ids.push(router.account_show(&by_address(address)).await.expect("an account").account.id);
        }
        let rows = site.world.first_running().replicas.rows_at_leader(router.group_at(ids[0]), ids[0]).await;
        Self { rows: rows.expect("rows"), ids }
    }

    fn lines(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for (kind, number) in ROW_KINDS {
            let rows =
                self.rows.iter().filter(|(key, _)| key[0] == *number && !key.ends_with(b"lease of restore"));
            let line = |key: &[u8], value: &[u8]| format!("{kind} {} = {}", self.text(key), self.text(value));
            match rule(kind) {
                Rule::Equal => lines.extend(rows.map(|(key, value)| line(key, value))),
                Rule::EqualByMailbox => lines.extend(rows.filter_map(|(key, value)| {
                    let id = MailboxId(u32::from_be_bytes(key[1..5].try_into().expect("an ID")));
                    let mailbox = read::mailbox(&self.rows, &MailboxRef::Id(id)).expect("valid rows");
                    // A mailbox that has become virtual accepts no import, so its record has no effect.
                    let is_obsolete = *kind == "IMPORT_ORIGIN"
                        && mailbox.as_ref().is_some_and(|mailbox| mailbox.is_virtual);
                    let name = mailbox.map(|mailbox| mailbox.name);
                    (!is_obsolete).then(|| format!("{name:?} {}", line(&key[5..], value)))
                })),
                Rule::Decoded(decode) => lines.extend(decode(&self.rows).expect("valid rows")),
                Rule::Exception => {}
            }
        }
        lines
    }

    fn text(&self, bytes: &[u8]) -> String {
        let names = self.ids.iter().zip([DEMO, FRIEND]);
        names.fold(bytes.escape_ascii().to_string(), |text, (id, name)| {
            text.replace(&id.0.escape_ascii().to_string(), name)
        })
    }
}

fn profile(rows: &MemoryRows) -> Result<Vec<String>, ReadError> {
    let account = Account {
        id: AccountId([0; 16]),
        credentials_version: 0,
        created: Timestamp(0),
        modseq: ModSeq::ZERO,
        uid_validity: UidValidity::MIN,
        restoration: None,
        ..read::account(rows)?.expect("an account")
    };
    Ok(vec![format!("{account:?} {:?} {:?}", account.credentials.0, read::quota(rows)?)])
}

fn app_passwords(rows: &MemoryRows) -> Result<Vec<String>, ReadError> {
    let line = |password| {
        let password =
            AppPassword { number: AppPasswordNumber(0), created: Timestamp(0), used: None, ..password };
        format!("{password:?} {:?}", password.credentials.0)
    };
    Ok(read::app_passwords(rows)?.into_iter().map(line).collect())
}

fn mailboxes(rows: &MemoryRows) -> Result<Vec<String>, ReadError> {
    let mut lines = Vec::new();
    for entry in read::mailbox_tree(rows)?.entries {
        lines.push(format!("{} subscribed: {}", entry.name, entry.subscribed));
        let Some(mailbox) = entry.mailbox else { continue };
        // A virtual mailbox is filled and numbered again.
        if let Some(search) = read::saved_search(rows, mailbox.id)? {
            lines.push(format!("{} {:?} {search:?}", entry.name, mailbox.special_use));
            continue;
        }
        let mailbox = Mailbox {
            id: MailboxId(0),
            created: Timestamp(0),
            // These skip what clients may have seen after the backup.
            uid_next: None,
            highest_modseq: ModSeq::ZERO,
            expunge_floor: ModSeq::ZERO,
            // No restored message is recent.
            first_recent_uid: None,
            recent: 0,
            // Those in use are compared with the messages.
            keywords: Vec::new(),
            ..mailbox
        };
        lines.push(format!("{mailbox:?}"));
    }
    Ok(lines)
}

fn messages(rows: &MemoryRows) -> Result<Vec<String>, ReadError> {
    let mut lines = Vec::new();
    let mailboxes = read::mailbox_tree(rows)?.entries.into_iter().filter_map(|entry| entry.mailbox);
    for mailbox in mailboxes.filter(|mailbox| !mailbox.is_virtual) {
        let states =
            read::changes(rows, &MailboxRef::Id(mailbox.id), ModSeq::ZERO)?.expect("a mailbox").changed;
        let uids: UidSet = states.iter().map(|state| state.uid).collect();
        let uidls = read::uidls(rows, mailbox.id, &uids)?;
        read::with_records(rows, mailbox.id, &states, &mut |state, record| {
            let record = MessageRecord { email_id: EmailId(Default::default()), ..record };
            let (flags, uidl) = (mailbox.named_flags(state.flags), uidls.get(&record.uid));
            lines.push(format!("{} {record:?} {flags:?} {uidl:?}", mailbox.name));
        })?;
    }
    Ok(lines)
}
