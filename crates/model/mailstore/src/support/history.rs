//! The items of an account's history, and how they are merged and bounded.

use std::cmp::Reverse;

use super::{Actor, HistoryItem, HistoryKind};
use crate::ids::Uid;
use crate::uid_set::UidSet;

const TEXT_BYTES_MAX: usize = 100;
const UID_RANGES_MAX: usize = 16;

/// A part of the history with a limit of its own, so that a flood of one sort erases nothing of another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ring {
    /// Mail that comes and goes.
    Arrivals,
    /// What happens to stored mail.
    Changes,
    /// The password, the state and the inventory.
    Settings,
}

impl Ring {
    /// All rings, in their stored order.
    pub const ALL: [Self; 3] = [Self::Arrivals, Self::Changes, Self::Settings];

    /// Returns how many items the ring holds.
    #[must_use]
    pub fn capacity(self) -> u64 {
        match self {
            Self::Arrivals | Self::Changes => 1000,
            Self::Settings => 200,
        }
    }
}

impl HistoryKind {
    /// Parses a [label](Self::label).
    ///
    /// # Errors
    /// A list of all labels.
    pub fn parse(text: &str) -> Result<Self, String> {
        let all = || (1..).map_while(|number: i32| Self::try_from(number).ok());
        let wanted = text.trim().to_ascii_lowercase().replace('-', "_");
        all().find(|kind| kind.label() == wanted).ok_or_else(|| {
            format!("expected one of {}", all().map(Self::label).collect::<Vec<_>>().join(", "))
        })
    }

    /// Returns its ring, or `None` if it is among the [`Tallies`].
    #[must_use]
    pub fn ring(self) -> Option<Ring> {
        match self {
            Self::Delivered
            | Self::Discarded
            | Self::Duplicate
            | Self::ScriptFailed
            | Self::Redirected
            | Self::Uploaded
            | Self::Imported
            | Self::Received
            | Self::Sent
            | Self::SendingLimit => Some(Ring::Arrivals),
            Self::Moved
            | Self::Copied
            | Self::MarkedDeleted
            | Self::Expunged
            | Self::Expired
            | Self::Restored
            | Self::Removed
            | Self::MailboxCreated
            | Self::MailboxRenamed
            | Self::MailboxDeleted => Some(Ring::Changes),
            Self::Account
            | Self::Password
            | Self::AppPassword
            | Self::LoginRules
            | Self::Forward
            | Self::Vacation
            | Self::Script
            | Self::Grant
            | Self::UrlauthKey
            | Self::Identity
            | Self::Secured => Some(Ring::Settings),
            Self::Login | Self::LoginFailed | Self::OverQuota | Self::Rejected | Self::Unspecified => None,
        }
    }
}

/// Returns the start of a text, without control characters.
#[must_use]
pub fn clipped(text: &str) -> String {
    let start = text.char_indices().take_while(|(at, character)| at + character.len_utf8() <= TEXT_BYTES_MAX);
    start.map(|(_, character)| character).filter(|character| !character.is_control()).collect()
}

impl From<HistoryKind> for HistoryItem {
    fn from(kind: HistoryKind) -> Self {
        Self { kind: kind.into(), count: 1, ..Self::default() }
    }
}

impl HistoryItem {
    /// Returns the item with a detail.
    #[must_use]
    pub fn with_detail(self, detail: &str) -> Self {
        Self { detail: clipped(detail), ..self }
    }

    /// Returns the UIDs that it names, which may be fewer than its count.
    #[must_use]
    pub fn uids(&self) -> UidSet {
        let mut uids = UidSet::new();
        for [first, last] in self.uid_ranges.as_chunks().0 {
            if let Some((first, last)) = Uid::new(*first).zip(Uid::new(*last)) {
                uids.insert_range(first, last);
            }
        }
        uids
    }

    fn client(&self) -> Option<&str> {
        Some(&self.actor.as_ref()?.address)
    }

    /// Returns what identifies the actor's device at any address.
    fn device(&self) -> Option<(&str, &str, &str, Option<u32>)> {
        let actor = self.actor.as_ref()?;
        Some((&actor.name, &actor.protocol, &actor.program, actor.app_password_number))
    }

    /// Returns the first two numbers of the client's address, which stand for its provider.
    fn network(&self) -> [Option<&str>; 2] {
        let mut numbers = self.client().unwrap_or_default().split(['.', ':']);
        [numbers.next(), numbers.next()]
    }

    /// Names the first of these UIDs.
    pub fn set_uids(&mut self, uids: &UidSet) {
        let ranges = uids.ranges().take(UID_RANGES_MAX);
        self.uid_ranges = ranges.flat_map(|(first, last)| [first.get(), last.get()]).collect();
    }

    /// Returns whether both tell of the same thing by the same actor.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        fn device(actor: &Actor) -> impl PartialEq {
            (actor.party, &actor.name, &actor.protocol, &actor.address, actor.app_password_number)
        }
        fn subject(item: &HistoryItem) -> impl PartialEq {
            let actor = item.actor.as_ref();
            // A client must not push other logins out by changing its name.
            let program = item.kind().ring().and(actor).map(|actor| &actor.program);
            let texts = [
                &item.mailbox,
                &item.to_mailbox,
                &item.sender,
                &item.transaction,
                &item.script,
                &item.recipient,
                &item.detail,
            ];
            (item.kind, item.mailbox_id, item.line, actor.map(device), program, texts)
        }
        subject(self) == subject(other)
    }

    /// Adds the occurrences of a like item.
    pub fn absorb(&mut self, other: &Self) {
        self.time = self.time.min(other.time);
        self.until = self.until.max(other.until);
        self.count = self.count.saturating_add(other.count);
        self.uid_ranges.extend(&other.uid_ranges);
        self.set_uids(&self.uids());
        if let Some((own, other)) = self.actor.as_mut().zip(other.actor.as_ref())
            && !other.program.is_empty()
        {
            own.program.clone_from(&other.program);
        }
    }
}

/// Which login or failed login gives way to a new one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TallyEviction {
    /// The oldest item. Only old entries choose this.
    Oldest,
    /// The rarest from an address without a successful login, so that guesses do not hide a device with an outdated password.
    Strangers,
    /// As `Strangers` for a failure. For a login, the oldest of the device with the most addresses, so that a phone that roams does not hide
    /// a thief.
    Common,
}

/// The counts of an account's logins and refusals, which have no log entries of their own.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Tallies {
    /// The most recent first.
    pub items: Vec<HistoryItem>,
    /// When the last item that was dropped had ended.
    pub dropped: u64,
}

impl Tallies {
    /// Adds occurrences, and returns whether they are of a new sort. That may drop an older item of the same kind.
    pub fn add(&mut self, new: &HistoryItem, eviction: TallyEviction) -> bool {
        let known = self.items.iter_mut().find(|item| item.is_like(new));
        let is_new = known.is_none();
        match known {
            Some(item) if item.count > 0 => item.absorb(new),
            Some(item) => item.clone_from(new),
            None => {
                self.items.reserve_exact(1);
                self.items.insert(0, new.clone());
            }
        }
        self.items.sort_by_key(|item| Reverse(item.until));
        let capacity = if new.kind() == HistoryKind::Login { 32 } else { 16 };
        if let Some(surplus) = self.surplus(new.kind(), capacity, eviction) {
            self.dropped = self.dropped.max(self.items.remove(surplus).until);
        }
        is_new
    }

    /// Returns the position of the item to drop, if there are too many of a kind.
    fn surplus(&self, kind: HistoryKind, capacity: usize, eviction: TallyEviction) -> Option<usize> {
        let of_kind = |kind| self.items.iter().enumerate().filter(move |(_, item)| item.kind() == kind);
        let (oldest, _) = of_kind(kind).nth(capacity)?;
        if eviction == TallyEviction::Common && kind == HistoryKind::Login {
            return commonest(of_kind(kind));
        }
        if eviction == TallyEviction::Oldest || kind != HistoryKind::LoginFailed {
            return Some(oldest);
        }
        let is_familiar = |item: &HistoryItem| {
            of_kind(HistoryKind::Login).any(|(_, login)| login.client() == item.client())
        };
        let older_half = of_kind(kind).skip(capacity / 2);
        older_half
            .min_by_key(|(_, item)| (is_familiar(item), item.count, item.until))
            .map(|(position, _)| position)
    }
}

/// Returns the position of the oldest login of the device that has the most. Programs without a name differ only by their networks, so
/// it is one from that device's commonest network.
///
/// This runs for each login from a new address, so it sorts them instead of comparing each with all others.
fn commonest<'a>(logins: impl Iterator<Item = (usize, &'a HistoryItem)>) -> Option<usize> {
    let mut logins: Vec<_> =
        logins.map(|(position, item)| (item.device(), item.network(), position)).collect();
    logins.sort_unstable();
    let mut commonest = None;
    for of_device in logins.chunk_by(|(one, ..), (other, ..)| one == other) {
        for in_network in of_device.chunk_by(|(_, one, _), (_, other, _)| one == other) {
            let oldest = in_network.last().map(|(.., position)| *position);
            commonest = commonest.max(Some((of_device.len(), in_network.len(), oldest)));
        }
    }
    commonest.and_then(|(.., position)| position)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roaming_device_displaces_only_its_own_logins() {
        let login = |until: u64, address: String, program: &str| HistoryItem {
            until,
            actor: Some(Actor { address, program: program.to_owned(), ..Actor::default() }),
            ..HistoryKind::Login.into()
        };
        // The thief has another program in the phone's network, or the same one in another network.
        for (address, program) in [("192.0.9.9", "curl"), ("203.0.113.9", "Mail")] {
            for (eviction, stays) in [(TallyEviction::Strangers, false), (TallyEviction::Common, true)] {
                let thief = login(1, address.to_owned(), program);
                let mut tallies = Tallies::default();
                tallies.add(&thief, eviction);
                for number in 2..=41 {
                    tallies.add(&login(number, format!("192.0.2.{number}"), "Mail"), eviction);
                }
                assert_eq!(tallies.items.contains(&thief), stays);
                assert_eq!((tallies.items.len(), tallies.items[0].until), (32, 41));
                assert_eq!(tallies.dropped, if stays { 10 } else { 9 });
            }
        }
    }

    #[test]
    fn guesses_do_not_hide_the_failure_of_a_known_device() {
        let item = |kind: HistoryKind, client: u64| HistoryItem {
            until: client,
            actor: Some(Actor { address: format!("192.0.2.{client}"), ..Actor::default() }),
            ..kind.into()
        };
        for (eviction, stays) in [(TallyEviction::Oldest, false), (TallyEviction::Strangers, true)] {
            let mut tallies = Tallies::default();
            tallies.add(&item(HistoryKind::Login, 1), eviction);
            for client in 1..=100 {
                tallies.add(&item(HistoryKind::LoginFailed, client), eviction);
            }
            assert_eq!(tallies.items.contains(&item(HistoryKind::LoginFailed, 1)), stays);
            assert_eq!(tallies.items[0], item(HistoryKind::LoginFailed, 100));
            assert_eq!(tallies.items.len(), 17);
        }
    }
}
