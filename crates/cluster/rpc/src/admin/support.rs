//! The calls of a help desk.

use proto_convert::{messages, oneofs};

use crate::call::{Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{OrDefault, Required, Wire};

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
    AccountScope [scope] => AccountScope { scope as Required };
    AccountPage => SitePage { after, limit };
}

oneofs! {
    AccountScope => account_scope::Scope, "scope" {
        Account(account) => Account(account),
        Domain(name, AccountPage { after, limit }) => Domain(DomainAccountsRequest { name, after, limit }),
        Site => Site,
        SitePage(page) => SitePage(page),
    };
}
