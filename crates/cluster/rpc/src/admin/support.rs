//! The calls of a help desk.

use mailstore::error::DecodeError;

use crate::call::{Items, admin_service};
use crate::generated::admin as proto;
use crate::generated::admin::account_scope::Scope;
use crate::wire::{OrDefault, Required, Wire, messages};

mailstore::support_calls!(admin_service {
    via calls;

    account_inventory(account) = admin::ACCOUNT_INVENTORY(account);
    account_secure(account, secret) = admin::ACCOUNT_SECURE(AccountSecureRequest { account, secret });
    account_set_sending_limit(account, recipients_per_hour)
        = admin::ACCOUNT_SET_SENDING_LIMIT(SendingLimitRequest { account, recipients_per_hour });
    account_history(account, query) = admin::ACCOUNT_HISTORY(AccountHistoryRequest { account, query as OrDefault });
    mail_remove(scope, removal) as Items = admin::MAIL_REMOVE(MailRemoveRequest { scope as Required, removal as Required });
    mail_undo(scope, id) as Items = admin::MAIL_UNDO(MailUndoRequest { scope as Required, id });
});

messages! {
    AccountPage => SitePage { after, limit };
}

impl Wire<proto::AccountScope> for AccountScope {
    fn into_wire(self) -> proto::AccountScope {
        let scope = match self {
            Self::Account(account) => Scope::Account(account.into_wire()),
            Self::Domain(name, page) => Scope::Domain((name, page).into_wire()),
            Self::Site => Scope::Site(proto::Done {}),
            Self::SitePage(page) => Scope::SitePage(page.into_wire()),
        };
        proto::AccountScope { scope: Some(scope) }
    }

    fn from_wire(wire: proto::AccountScope) -> Result<Self, DecodeError> {
        match wire.scope.ok_or(DecodeError::Missing("scope"))? {
            Scope::Account(account) => Wire::from_wire(account).map(Self::Account),
            Scope::Domain(domain) => Wire::from_wire(domain).map(|(name, page)| Self::Domain(name, page)),
            Scope::Site(_) => Ok(Self::Site),
            Scope::SitePage(page) => Wire::from_wire(page).map(Self::SitePage),
        }
    }
}
