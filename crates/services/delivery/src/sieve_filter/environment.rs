//! The context that the scripts of one message run in.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use mailstore::address::{split_address, with_ascii_domain};
use mailstore::annotation::{Annotation, EntryName};
use mailstore::forwarding::Forwarding;
use mailstore::mailbox::{Mailbox, SpecialUse};
use mailstore::name::{MailboxName, NameError};
use mailstore::name_style::NameStyle;
use mailstore::query::MailboxRef;
use mailstore::subaddress::Delimiters;
use mailstore::{MailboxId, StoreError};
use mailstore_engine::read;
use mailstore_engine::rows::ReadRows;
use sieve::{
    Envelope, ImapEvent, Location, Outcome, RunOptions, Script, ScriptContext, TrackingKey, Unavailable,
    VerdictKind, WhichMailbox,
};

use super::authors::Authors;
use super::shared::SharedMailboxes;
use super::site::{NamedScript, Site};
use super::spamtest::ScannerHeaders;
use super::stored::ScriptTrigger;
use super::tracking::TrackingLookup;
use crate::incoming::Owner;

/// The INBOX annotation in which users set the time zone of their scripts.
pub(super) const TIME_ZONE_ENTRY: &str = "/private/vendor/facteur/time-zone";

/// A snapshot of everything that the scripts of one message can query. Only tracking records are looked up while they
/// run; the delivery's entry is rejected if those have changed.
pub struct ScriptEnvironment {
    /// The message.
    pub message: Bytes,
    /// The message's envelope.
    pub envelope: Envelope,
    /// The addresses of the account, the primary one first.
    pub addresses: Vec<String>,
    /// The local part by which the recipient was found, which an identity source may know without the account.
    pub resolved_user: Option<String>,
    /// The time in seconds since 1970-01-01T00:00:00Z.
    pub now: i64,
    /// The time zone, unless the user has set their own.
    pub time_zone: TimeZone,
    /// The host name of this machine.
    pub host_name: String,
    /// The mailboxes that accept messages, as far as the scripts can query them.
    pub mailboxes: Vec<KnownMailbox>,
    /// The annotations of these mailboxes and of the server.
    pub annotations: Vec<Annotation>,
    /// The account's tracking records.
    pub tracking: TrackingLookup,
    /// The user's scripts that others may include.
    pub included: BTreeMap<String, Arc<Script>>,
    /// The site's scripts.
    pub site: Arc<Site>,
    /// The header fields of upstream spam and virus scanners.
    pub scanner_headers: ScannerHeaders,
    /// What triggered the scripts, for a message that is already stored.
    pub trigger: Option<ScriptTrigger>,
    /// The recipient delimiters.
    pub delimiters: Delimiters,
    /// How scripts spell mailbox names.
    pub name_style: NameStyle,
    /// The mailboxes of other accounts that scripts have tested.
    pub shared: SharedMailboxes,
    /// The addresses of others that scripts have named with `:from`.
    pub authors: Authors,
    /// Whether each script is the site's. [`Self::run`] sets it.
    pub site_scripts: Vec<bool>,
    /// The forward and vacation reply that a generated script carries out.
    pub forwarding: Forwarding,
}

/// A mailbox as scripts see it.
#[derive(Clone, Debug)]
pub struct KnownMailbox {
    /// The mailbox's name.
    pub name: MailboxName,
    /// The mailbox's id, if it is in a store.
    pub id: Option<MailboxId>,
    /// The mailbox's special uses.
    pub special_use: SpecialUse,
}

impl KnownMailbox {
    /// Returns the mailboxes that accept messages.
    pub(super) fn among(mailboxes: impl Iterator<Item = Mailbox>) -> Vec<Self> {
        let storable = mailboxes.filter(|mailbox| !mailbox.is_virtual);
        let known = storable.map(|mailbox| Self {
            name: mailbox.name,
            id: Some(mailbox.id),
            special_use: mailbox.special_use,
        });
        known.collect()
    }

    /// Reads the mailboxes with these names.
    pub(super) fn read(rows: &dyn ReadRows, names: &[MailboxName]) -> Result<Vec<Self>, StoreError> {
        let named = names.iter().map(|name| MailboxRef::Name(name.clone()));
        let found = named.map(|name| read::mailbox(rows, &name));
        let found: Vec<Option<Mailbox>> = found.collect::<Result<_, _>>()?;
        Ok(Self::among(found.into_iter().flatten()))
    }
}

impl ScriptEnvironment {
    /// Loads the named mailboxes that exist and are not loaded yet.
    pub(super) async fn add_mailboxes(
        &mut self,
        owner: Owner<'_>,
        mut names: Vec<MailboxName>,
    ) -> Result<(), StoreError> {
        names.retain(|name| self.mailboxes.iter().all(|known| known.name != *name));
        if !names.is_empty() {
            let found = owner.query(move |rows| KnownMailbox::read(rows, &names)).await?;
            self.mailboxes.extend(found);
        }
        Ok(())
    }

    /// Runs scripts in order. The run time depends on the scripts and the message, within the limits of `options`.
    ///
    /// # Errors
    /// If their tracking records cannot be read now.
    pub fn run(&mut self, scripts: &[NamedScript], options: &RunOptions) -> Result<Outcome, Unavailable> {
        let own_zone = self.annotation(Some("INBOX"), TIME_ZONE_ENTRY)?;
        if let Some(Ok(zone)) = own_zone.as_deref().map(TimeZone::get) {
            self.time_zone = zone;
        }
        self.site_scripts = scripts.iter().map(|named| !named.is_own).collect();
        let scripts: Vec<&Script> = scripts.iter().map(|named| &*named.script).collect();
        let message = self.message.clone();
        sieve::evaluate(&scripts, &message, self, options)
    }

    /// Returns the stored form of a name in a script.
    pub(super) fn stored_name(&self, text: &str) -> Result<MailboxName, NameError> {
        let exists = |name: &MailboxName| self.mailboxes.iter().any(|mailbox| mailbox.name == *name);
        Ok(self.name_style.resolve(self.name_style.parse_in_script(text)?, exists))
    }

    /// Returns the mailbox that a script asks for.
    pub(super) fn find(&self, which: WhichMailbox<'_>) -> Option<&KnownMailbox> {
        let mut mailboxes = self.mailboxes.iter();
        let (name, special_use) = match which {
            WhichMailbox::WithId(id) => {
                return mailboxes.find(|mailbox| mailbox.id.is_some_and(|known| known.object_id() == id));
            }
            WhichMailbox::Named(name) => (Some(name), None),
            WhichMailbox::WithUse(special_use) => (None, Some(special_use)),
            WhichMailbox::NamedWithUse(name, special_use) => (Some(name), Some(special_use)),
        };
        let name = name.map(|name| self.stored_name(name)).transpose().ok()?;
        let special_use = match special_use {
            Some(special_use) => SpecialUse::named(special_use)?,
            None => SpecialUse::NONE,
        };
        mailboxes.find(|mailbox| {
            name.as_ref().is_none_or(|name| mailbox.name == *name)
                && mailbox.special_use.contains(special_use)
        })
    }
}

impl ScriptContext for ScriptEnvironment {
    fn envelope(&self) -> Option<&Envelope> {
        match self.trigger {
            Some(ScriptTrigger::Changed(_)) => None,
            Some(ScriptTrigger::Refiltered(_)) | None => Some(&self.envelope),
        }
    }

    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    fn may_send_as(&self, address: &str) -> bool {
        self.authors.permits(address, &self.addresses)
    }

    fn written_address(&self, address: &str) -> String {
        with_ascii_domain(address).into_owned()
    }

    fn is_site_script(&self, index: usize) -> bool {
        self.site_scripts.get(index) == Some(&true)
    }

    fn now(&self) -> i64 {
        self.now
    }

    fn offset_minutes(&self, unix_seconds: i64) -> i16 {
        let time = Timestamp::from_second(unix_seconds).unwrap_or_default();
        let seconds = self.time_zone.to_offset(time).seconds();
        i16::try_from(seconds / 60).unwrap_or_default()
    }

    /// RFC 5233 §4. As in recipient lookup, a delimiter inside one of the account's own names does not begin a detail.
    fn split_detail<'l>(&self, local: &'l str) -> (&'l str, Option<&'l str>) {
        let is_own = |user: &str| {
            let own = self.addresses.iter().filter_map(|address| Some(split_address(address)?.0));
            let mut own = own.chain(self.resolved_user.as_deref());
            // `+` always separates, even in an alias such as `ada+shop`.
            !user.contains('+') && own.any(|own| own.eq_ignore_ascii_case(user))
        };
        if is_own(local) {
            return (local, None);
        }
        let splits = self.delimiters.splits(local);
        let split = splits.iter().rfind(|(user, _)| is_own(user)).or(splits.first());
        split.map_or((local, None), |(user, detail)| (user, Some(detail)))
    }

    /// RFC 5183 §4.1
    fn environment(&self, item: &str) -> Option<String> {
        match item {
            "name" => Some("Facteur".to_owned()),
            "version" => Some(env!("CARGO_PKG_VERSION").to_owned()),
            "host" => Some(self.host_name.clone()),
            "domain" => self.addresses.first().and_then(|address| domain_of(address)),
            _ => None,
        }
    }

    fn imap_event(&self) -> Option<&ImapEvent> {
        match &self.trigger {
            Some(ScriptTrigger::Changed(event)) => Some(event),
            Some(ScriptTrigger::Refiltered(_)) | None => None,
        }
    }

    fn refiltered(&self) -> Option<&[String]> {
        match &self.trigger {
            Some(ScriptTrigger::Refiltered(flags)) => Some(flags),
            Some(ScriptTrigger::Changed(_)) | None => None,
        }
    }

    fn has_mailbox(&mut self, which: WhichMailbox<'_>) -> Result<bool, Unavailable> {
        let is_own = self.find(which).is_some();
        let WhichMailbox::Named(name) = which else {
            return Ok(is_own);
        };
        let name = self.name_style.parse_in_script(name);
        Ok(is_own || name.is_ok_and(|name| self.shared.exists(name)))
    }

    fn annotation(&mut self, mailbox: Option<&str>, name: &str) -> Result<Option<String>, Unavailable> {
        let mailbox_id = match mailbox.map(|name| self.find(WhichMailbox::Named(name))) {
            Some(None) => return Ok(None),
            Some(Some(mailbox)) => mailbox.id,
            None => None,
        };
        let entry = EntryName::parse(name);
        let mut annotations = self.annotations.iter();
        let found =
            annotations.find(|known| known.mailbox == mailbox_id && Some(&known.entry) == entry.as_ref());
        Ok(found.map(|known| String::from_utf8_lossy(&known.value).into_owned()))
    }

    fn is_remembered(&mut self, key: TrackingKey) -> Result<bool, Unavailable> {
        let lookup = self.tracking.contains(key);
        lookup.map_err(|error| Unavailable(error.to_string()))
    }

    fn has_list(&mut self, list: &str) -> Result<bool, Unavailable> {
        Ok(self.site.list(list).is_some())
    }

    fn find_in_list(&mut self, list: &str, value: &str) -> Result<Option<String>, Unavailable> {
        let list = self.site.list(list);
        Ok(list.and_then(|list| list.find(value).map(str::to_owned)))
    }

    fn list_addresses(&mut self, list: &str) -> Result<Vec<String>, Unavailable> {
        let list = self.site.list(list).unwrap_or_default();
        Ok(list.lines().map(str::to_owned).collect())
    }

    fn script(&mut self, location: Location, name: &str) -> Result<Option<Arc<Script>>, Unavailable> {
        Ok(match location {
            Location::Personal => self.included.get(name).cloned(),
            Location::Global => self.site.included(name),
        })
    }

    fn verdict(&self, about: VerdictKind) -> Option<u8> {
        self.scanner_headers.verdict(&self.message, about)
    }
}

/// Returns the user that the router found in a recipient address. Without a detail, that is unknown for the owner of a catch-all.
pub(super) fn resolved_user(recipient: &str, detail: Option<&str>, own: &[String]) -> Option<String> {
    let (local, _) = split_address(recipient)?;
    let user = match detail {
        Some(detail) => local.get(..local.len().checked_sub(detail.len() + 1)?)?,
        None if own.iter().any(|address| address.starts_with("*@")) => return None,
        None => local,
    };
    Some(user.to_owned())
}

/// Returns the domain of an address, if it has one.
pub(super) fn domain_of(address: &str) -> Option<String> {
    mailstore::address::domain_of(address).map(str::to_owned)
}
