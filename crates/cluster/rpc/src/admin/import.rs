//! The import service.

mod batches;
mod extras;
mod tracked;

use mailstore::flags::{FlagBits, Keyword, NamedFlags, SystemFlag};
use mailstore::import::tracked::{ImportStatus, TrackedImport};
use mailstore::import::{ImportReply, ImportedMailbox, Uidl};
use mailstore::limits::IMPORT_MESSAGES_MAX;
use mailstore::ports::{AccountExtras, AccountSelector, Import, MessageWithContent};
use mailstore::time::InternalDate;
use mailstore::{DecodeError, MailboxId, StoreError, Uid, UidSet};
use proto_convert::{Format, decode, formats, messages};

use super::AdminClient;
use crate::call::{PerActor, PortSource, calls};
use crate::generated::admin as proto;
use crate::status::decoded;
use crate::transport::{Access, Services};
use crate::wire::Wire;

/// System flags and their IMAP names.
const SYSTEM_FLAGS: [(SystemFlag, &str); 5] = [
    (SystemFlag::Answered, "\\Answered"),
    (SystemFlag::Flagged, "\\Flagged"),
    (SystemFlag::Deleted, "\\Deleted"),
    (SystemFlag::Seen, "\\Seen"),
    (SystemFlag::Draft, "\\Draft"),
];

calls! {
    impl Import for AdminClient, served by routes from PerActor;

    fn import_mailbox(account: &AccountSelector, mailbox: ImportedMailbox) -> ImportReply
        = import::IMPORT_MAILBOX((account, mailbox)) for Admin via messages;
    fn import_status(account: &AccountSelector, mailbox: Option<MailboxId>) -> ImportStatus
        = import::IMPORT_STATUS((account, mailbox)) for Admin via messages;

    client {
        async fn import_messages(
            &self,
            account: &AccountSelector,
            mailbox: MailboxId,
            messages: Vec<MessageWithContent>,
        ) -> Result<ImportReply, StoreError> {
            let destination = batches::Destination { account: account.clone(), mailbox, origin: None };
            batches::send(&self.messages, destination, messages).await
        }

        async fn import_changes(
            &self,
            account: &AccountSelector,
            mailbox: MailboxId,
            flags: Vec<(Uid, NamedFlags)>,
            gone: UidSet,
        ) -> Result<(), StoreError> {
            let of_flags = flags.chunks(IMPORT_MESSAGES_MAX).map(|flags| (flags.to_vec(), UidSet::new()));
            let parts: Vec<_> = of_flags.chain([(Vec::new(), gone)]).collect();
            for (flags, gone) in parts {
                let request = (account.clone(), mailbox, flags, gone).to_wire();
                self.messages.call(proto::import::IMPORT_CHANGES, request).await?;
            }
            Ok(())
        }

        async fn import_extras(&self, account: &AccountSelector, extras: AccountExtras) -> Result<(), StoreError> {
            let requests = extras::requests(account.clone(), extras);
            self.messages.call(proto::import::IMPORT_EXTRAS, requests).await.map(drop)
        }

        async fn import_step(
            &self,
            account: &AccountSelector,
            import: TrackedImport<MessageWithContent>,
        ) -> Result<ImportReply, StoreError> {
            match import.without_messages::<MessageWithContent>() {
                Ok(import) => {
                    let request = (account.clone(), import).to_wire();
                    decoded(self.messages.call(proto::import::IMPORT_STEP, request).await?)
                }
                Err((origin, mailbox, messages)) => {
                    let destination = batches::Destination { account: account.clone(), mailbox, origin: Some(origin) };
                    batches::send(&self.messages, destination, messages).await
                }
            }
        }
    }
}

pub(super) fn serve(services: &mut Services, import: PerActor<dyn Import>) {
    routes(services, import.clone());
    import
        .serve(services)
        .route(proto::import::IMPORT_MESSAGES, Access::Admin, batches::receive)
        .route(proto::import::IMPORT_EXTRAS, Access::Admin, extras::receive)
        .route(proto::import::IMPORT_CHANGES, Access::Admin, |import, _, request| async move {
            let (account, mailbox, flags, gone) = Wire::from_wire(request)?;
            Ok(import.import_changes(&account, mailbox, flags, gone).await?.to_wire())
        })
        .route(proto::import::IMPORT_STEP, Access::Admin, |import, _, request| async move {
            let (account, step) = Wire::from_wire(request)?;
            Ok(import.import_step(&account, step).await?.to_wire())
        });
}

messages! {
    (AccountSelector, ImportedMailbox)
        [(account, ImportedMailbox { name, special_use, subscribed, uid_validity, uid_next, highest_modseq })]
        => ImportMailboxRequest { account, name, special_use, subscribed, uid_validity, uid_next, highest_modseq };
    (AccountSelector, MailboxId, Vec<(Uid, NamedFlags)>, UidSet) [(account, mailbox, flags, gone)]
        => ImportChangesRequest { account, mailbox, flags, gone };
    (AccountSelector, Option<MailboxId>) [(account, mailbox)] => ImportStatusRequest { account, mailbox };
    (Uid, NamedFlags) [(uid, flags)] => FlagsByUid { uid, flags };
    (Uid, Uid) [(first, last)] => UidRange { first, last };
    ImportReply => ImportResponse {
        mailbox, uid_validity, preserves_uids => keeps_numbers, uid_next, imported, keywords_dropped,
    };
}

/// Flags that cannot be set and invalid keywords, which some servers report, are dropped rather than failing the
/// message.
impl Wire<Vec<String>> for NamedFlags {
    fn to_wire(&self) -> Vec<String> {
        let system = SYSTEM_FLAGS.iter().filter(|(flag, _)| self.system.has(*flag));
        let system = system.map(|(_, name)| (*name).to_owned());
        system.chain(self.keywords.iter().map(ToString::to_string)).collect()
    }

    fn from_wire(wire: Vec<String>) -> Result<Self, DecodeError> {
        let mut flags = Self::default();
        for name in &wire {
            let mut system = SYSTEM_FLAGS.iter();
            if let Some((flag, _)) = system.find(|(_, known)| known.eq_ignore_ascii_case(name)) {
                flags.system = flags.system.with(FlagBits::system(*flag));
            } else if let Some(keyword) =
                Keyword::new(name).filter(|keyword| !flags.keywords.contains(keyword))
            {
                flags.keywords.push(keyword);
            }
        }
        Ok(flags)
    }
}

impl Wire<Vec<proto::UidRange>> for UidSet {
    fn to_wire(&self) -> Vec<proto::UidRange> {
        self.ranges().map(|range| range.to_wire()).collect()
    }

    fn from_wire(wire: Vec<proto::UidRange>) -> Result<Self, DecodeError> {
        let mut uids = Self::new();
        for range in wire {
            let (first, last) = Wire::from_wire(range)?;
            uids.insert_range(first, last);
        }
        Ok(uids)
    }
}

impl Wire<proto::MessageToImport> for MessageWithContent {
    fn to_wire(&self) -> proto::MessageToImport {
        proto::MessageToImport {
            octets: self.content.clone(),
            flags: self.flags.to_wire(),
            internal_date: self.internal_date.seconds,
            zone_minutes: TimeZone::encode(&self.internal_date.zone_minutes),
            saved: self.saved.to_wire(),
            uid: self.uid.to_wire(),
            pop3_place: self.uidl.as_ref().and_then(Uidl::position),
            uidl: self.uidl.to_wire(),
        }
    }

    fn from_wire(wire: proto::MessageToImport) -> Result<Self, DecodeError> {
        decode!(wire => MessageToImport {
            content => octets, flags, seconds => internal_date, zone_minutes as TimeZone, saved, uid, uidl,
            position => pop3_place,
        });
        let uidl = Option::map(uidl, |uidl: Uidl| match position {
            Some(position) => uidl.at(position),
            None => uidl,
        });
        Ok(Self { content, flags, internal_date: InternalDate { seconds, zone_minutes }, saved, uid, uidl })
    }
}

formats! {
    /// An offset from UTC in minutes.
    pub(super) TimeZone: i16 => i32, |minutes| (*minutes).into(), |wire| wire.try_into().map_err(|_| DecodeError::Invalid("time zone"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsettable_flags_are_dropped() {
        let names = ["\\seen", "\\Recent", "$Junk", "\\Forwarded", "no atom", "$JUNK"];
        let flags = NamedFlags::from_wire(names.map(str::to_owned).to_vec()).expect("flags");
        let names: Vec<String> = flags.to_wire();
        assert_eq!(names, ["\\Seen", "$Junk"]);
    }
}
