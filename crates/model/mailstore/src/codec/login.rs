//! Login rules and app passwords.

use proto_convert::{messages, oneofs, scalars};

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::login::{AppPassword, AppPasswordName, LoginChange, LoginRules, NewAppPassword, RulesChange};

messages! {
    LoginRules => LoginRules { protocols, networks };
    RulesChange => RulesChange { rules as Required, keeps_protocols, keeps_networks };
    AppPassword => AppPassword { number, name, protocols, credentials, created, used };
    NewAppPassword => NewAppPassword { name, protocols, credentials };
}

scalars! {
    ipnet::IpNet => String, |network| network.to_string(), |wire| wire.parse().map_err(|_| DecodeError::Invalid("network"));
    AppPasswordName => String, |name| name.as_str().into(), |wire| Self::parse(&wire).ok_or(DecodeError::Invalid("app password name"));
}

oneofs! {
    LoginChange => login_change::Kind in LoginChange.kind, "login change" {
        SetRules(rules) => SetRules(rules),
        ChangeRules(change) => ChangeRules(change),
        AddAppPassword(new) => AddAppPassword(new),
        RecordAppPasswordUse(number) => NoteAppPassword(number),
        RemoveAppPassword(number) => RemoveAppPassword(number),
        RecordLogin(time) => RecordLogin(time),
        RecordUse(time) => RecordUse(time),
    };
}
