//! The switches for an account's protocols, and for sending.

use axum::Json;
use axum::extract::Path;
use mailstore::login::{ProtocolSwitch, Protocols};
use mailstore::ports::Administration;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::accounts::{changeable, existing};
use crate::callers::Admin;
use crate::input::{AccountPath, Body, present};
use crate::problem::Problem;
use crate::routes::Routes;
use crate::views::Switches;

/// The switches to change; the others stay as they are.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SwitchUpdate {
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    imap: Option<bool>,
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    pop3: Option<bool>,
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    managesieve: Option<bool>,
    /// Sending mail.
    #[serde(deserialize_with = "present")]
    #[schema(nullable = false)]
    submission: Option<bool>,
}

pub(crate) fn routes() -> Routes {
    Routes::new().routes(routes!(update_protocols))
}

/// Switch protocols or sending on or off
///
/// A change ends the account's sessions. A customer cannot switch on what the site has switched off. A help desk may
/// switch `pop3` and `submission` off, and undo what a help desk has done.
#[utoipa::path(patch, path = "/v1/accounts/{account}/protocols", tag = "accounts", params(AccountPath),
    request_body = SwitchUpdate, responses((status = 200, description = "All switches.", body = Switches)))]
async fn update_protocols(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    Body(update): Body<SwitchUpdate>,
) -> Result<Json<Switches>, Problem> {
    let given = [update.imap, update.pop3, update.managesieve, update.submission];
    let [on, off] = [true, false].map(|wanted| {
        let names = Protocols::NAMES.into_iter().zip(given).filter(|(_, value)| *value == Some(wanted));
        Protocols::named(names.map(|(name, _)| name)).unwrap_or(Protocols::NONE)
    });
    let account = changeable(&ports, path.selector()?).await?;
    ports.account_switch_protocols(&account, ProtocolSwitch { on, off }).await?;
    Ok(Json(existing(&ports, &account).await?.login_rules.protocols.into()))
}
