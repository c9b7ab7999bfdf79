//! The policy of an entry.

use proto_convert::{formats, messages, oneofs, scalars};

use super::field::Seconds;
use super::{Boxed, Wire, proto};
use crate::annotation::EntryName;
use crate::error::DecodeError;
use crate::policy::{ClockTrust, Condition, EntryPolicy, Guard, Origin};
use crate::threading::Lineage;

messages! {
    EntryPolicy [Self {
        special_names, origin, has_wide_limits, records_release, has_complete_events, has_full_history,
        keeps_former_holders, keeps_scan_hints,
        keeps_unusual_logins, events, lineages, history, attribution, clock, started, guard: Guard { modseq, conditions },
    }] => EntryPolicy {
        special_names, origin => is_from_user, has_wide_limits, records_release, has_complete_events, has_full_history,
        keeps_former_holders, keeps_scan_hints,
        keeps_unusual_logins, events, lineages, history => history_seconds as Option<Seconds>,
        attribution as Option<Boxed>, clock => is_clock_doubted, modseq => expected_modseq, conditions, started,
    };
    Guard => Guard { modseq, conditions };
    Lineage => Lineage { email => email_id, thread, own, topic, ancestors };
}

scalars! {
    Origin => bool, |origin| *origin == Self::User, |is_from_user| Ok(if is_from_user { Self::User } else { Self::System });
    ClockTrust => bool, |clock| *clock == Self::Doubted, |is_doubted| Ok(if is_doubted { Self::Doubted } else { Self::Trusted });
}

formats! {
    /// The name of an entry, which need not be canonical.
    AnyCase: EntryName => String, |entry| entry.to_wire(), |wire| EntryName::parse(&wire).ok_or(DecodeError::Invalid("entry name"));
}

oneofs! {
    Condition => condition::Kind in Condition.kind, "condition" {
        Named(name, mailbox) => Named(MailboxBinding { name, mailbox }),
        Childless(name) => Childless(name),
        Empty(mailbox) => Empty(mailbox),
        Annotation(entry, value) => Annotation(ExpectedAnnotation { entry as AnyCase, value }),
    };
}
