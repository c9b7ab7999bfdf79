//! What the receiver is told, and its JSON.

use mailstore::AccountId;
use mailstore::address::Address;
use mailstore::flags::{Keyword, NamedFlags, SystemFlag};
use mailstore::time::Timestamp;
use mailstore::webhook::{EventNumber, LostEvents, WebhookEvent};
use serde::Serialize;
use serde_json::{Value, json};

/// Maximum size of a request body.
const PAYLOAD_BYTES_MAX: usize = 20_000;

/// The content of one request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Notice {
    /// An event of an account, with the header fields of a new message if the operator wants them and it still exists.
    Event(AccountId, Box<WebhookEvent>, Option<Headers>),
    /// Events of an account were dropped. It takes their place in the order.
    Lost(AccountId, Address, LostEvents),
    /// An account has changes that have no events.
    Unreported(AccountId, Address, LostEvents),
    /// An operator tests the receiver at this time.
    Test(Timestamp),
}

/// The decoded header fields of a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Headers {
    /// The sender.
    pub from: String,
    /// The subject.
    pub subject: String,
}

#[derive(Serialize)]
struct Payload {
    #[serde(rename = "type")]
    kind: &'static str,
    timestamp: String,
    data: Value,
}

impl Notice {
    /// Returns the notice of an event, or of its loss if it is too large: it has very many keywords, or is an old event that
    /// was queued without being split.
    #[must_use]
    pub fn of_event(account: AccountId, event: WebhookEvent, headers: Option<Headers>) -> Self {
        let address = event.address.clone();
        let lost = LostEvents { count: 1, through: event.number, time: event.time };
        let notice = Self::Event(account, Box::new(event), headers);
        if notice.to_json().len() > PAYLOAD_BYTES_MAX { Self::Lost(account, address, lost) } else { notice }
    }

    /// Returns the value of `webhook-id`, which is the same in every attempt.
    #[must_use]
    pub fn id(&self) -> String {
        match self {
            Self::Event(account, event, _) => format!("evt_{account}_{}", event.number.0),
            Self::Lost(account, _, lost) | Self::Unreported(account, _, lost) => {
                format!("lost_{account}_{}", lost.through.0)
            }
            Self::Test(time) => format!("test_{}", time.0),
        }
    }

    /// Returns the body of the request.
    pub(crate) fn to_json(&self) -> Vec<u8> {
        let (kind, time, data) = match self {
            Self::Event(account, event, headers) => {
                (event.kind.as_str(), event.time, data_of(*account, event, headers.as_ref()))
            }
            Self::Lost(account, address, lost) | Self::Unreported(account, address, lost) => {
                let mut data = about(*account, address, lost.through);
                data["count"] = lost.count.into();
                ("vnd.facteur.EventsLost", lost.time, data)
            }
            Self::Test(time) => ("vnd.facteur.Test", *time, json!({})),
        };
        let time = i64::try_from(time.0).ok().and_then(|time| jiff::Timestamp::from_millisecond(time).ok());
        let timestamp = format!("{:.3}", time.unwrap_or(jiff::Timestamp::MAX));
        serde_json::to_vec(&Payload { kind, timestamp, data }).unwrap_or_default()
    }
}

fn about(account: AccountId, address: &Address, number: EventNumber) -> Value {
    json!({ "account": account.to_string(), "address": address.as_str(), "sequence": number.0 })
}

fn data_of(account: AccountId, event: &WebhookEvent, headers: Option<&Headers>) -> Value {
    let mut data = about(account, &event.address, event.number);
    if let Some(mailbox) = &event.mailbox {
        data["mailbox"] = json!({
            "id": mailbox.id.0,
            "name": mailbox.name.as_str(),
            "uid_validity": mailbox.uid_validity.get(),
            "messages": mailbox.messages,
            "unseen": mailbox.unseen,
        });
    }
    if !event.uids.is_empty() {
        data["uids"] = event.uids.ranges().map(|(first, last)| json!([first.get(), last.get()])).collect();
    }
    if event.flags != NamedFlags::default() {
        let system = event.flags.system.system_flags().map(|flag| -> &str { flag_name(flag) });
        data["flags"] = system.chain(event.flags.keywords.iter().map(Keyword::as_str)).collect();
    }
    if let Some(name) = &event.old_name {
        data["old_name"] = name.as_str().into();
    }
    if let Some((limits, usage)) = event.quota {
        data["quota"] = json!({ "storage_bytes": limits.storage_bytes, "messages": limits.messages });
        data["usage"] = json!({ "storage_bytes": usage.storage_bytes, "messages": usage.messages });
    }
    if let Some(headers) = headers {
        data["from"] = headers.from.as_str().into();
        data["subject"] = headers.subject.as_str().into();
    }
    data
}

fn flag_name(flag: SystemFlag) -> &'static str {
    match flag {
        SystemFlag::Answered => "\\Answered",
        SystemFlag::Flagged => "\\Flagged",
        SystemFlag::Deleted => "\\Deleted",
        SystemFlag::Seen => "\\Seen",
        SystemFlag::Draft => "\\Draft",
    }
}

#[cfg(test)]
mod tests {
    use mailstore::limits::WEBHOOK_EVENT_RANGES_MAX;
    use mailstore::webhook::EventKind;
    use mailstore::{Uid, UidSet};

    use super::*;

    fn notice(ranges: usize) -> Notice {
        let mut uids = UidSet::new();
        uids.extend((0..).step_by(2).filter_map(|step| Uid::new(u32::MAX - 1 - step)).take(ranges));
        let event = WebhookEvent {
            number: EventNumber(7),
            kind: EventKind::MessageRead,
            time: Timestamp(1),
            address: Address::parse("ada@example.org").expect("an address"),
            mailbox: None,
            uids,
            flags: NamedFlags::default(),
            old_name: None,
            quota: None,
        };
        Notice::of_event(AccountId([1; 16]), event, None)
    }

    #[test]
    fn oversized_event_is_reported_as_lost() {
        assert!(matches!(notice(WEBHOOK_EVENT_RANGES_MAX), Notice::Event(..)));
        assert!(matches!(notice(10_000), Notice::Lost(_, _, lost) if lost.through == EventNumber(7)));
    }
}
