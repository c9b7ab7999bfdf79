//! What users do for themselves, with their own password.

use std::sync::Arc;

use admin_access::reports::Inventory;
use axum::extract::{FromRequest, Path, Request, State};
use axum::http::StatusCode;
use axum::{Extension, Form, Json};
use http_server::Origin;
use mailstore::StoreError;
use mailstore::address::Address;
use mailstore::ports::{Administration, SecretChange, SupportAdministration};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::routes;

use crate::accounts::existing;
use crate::callers::Owner;
use crate::credentials::{self, Created, CreatedAppPassword, Listed, NewAppPassword};
use crate::input::{Body, has_type};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::role::Shared;
use crate::routes::Routes;
use crate::views::{AppPassword, Page};

const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PasswordChange {
    /// The name that the user logs in with.
    username: String,
    #[schema(format = Password)]
    current_password: String,
    /// At least 8 characters, and not easy to guess.
    #[schema(format = Password)]
    new_password: String,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OwnSecuring {
    #[schema(format = Password)]
    current_password: Option<String>,
    /// At least 8 characters, and not easy to guess.
    #[schema(format = Password)]
    new_password: Option<String>,
}

impl PasswordChange {
    /// Logs in with the current password, and returns the new one if it is acceptable.
    async fn verify(self, shared: &Shared, origin: &Origin) -> Result<(Owner, SecretChange), Problem> {
        credentials::check_strength(&self.new_password, Address::prepared(&self.username).as_ref())?;
        let login = shared.log_in(
            &shared.password_logins,
            origin,
            self.username.as_bytes(),
            self.current_password.as_bytes(),
        );
        let owner = shared.owner(&login.await?, origin);
        // Keeping the password is no change, so a help desk's stays temporary.
        if self.new_password == self.current_password {
            let detail = "the new password is the same as the current one";
            return Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "weak_password", detail)
                .because("same_password"));
        }
        Ok((owner, crate::input::secret(Some(self.new_password), None)?))
    }
}

/// Webmail plugins send a form.
impl<S: Send + Sync> FromRequest<S> for PasswordChange {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        if !has_type(request.headers(), FORM) {
            return Ok(Body::from_request(request, state).await?.0);
        }
        let form = Form::<Self>::from_request(request, state).await;
        let change = form.map_err(|error| Problem::malformed(error.body_text()))?.0;
        // The decoder replaces what is not UTF-8, which would set another password than the user typed.
        if change.new_password.contains(char::REPLACEMENT_CHARACTER) {
            Err(Problem::invalid("`new_password` is not UTF-8"))
        } else {
            Ok(change)
        }
    }
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(change_own_password))
        .routes(routes!(secure_own_account))
        .routes(routes!(list_own_app_passwords, create_own_app_password))
        .routes(routes!(delete_own_app_password))
}

/// Change one's own password
///
/// Ends the account's sessions. App passwords stay valid. The fields may also be sent as a form, which this document does not
/// declare, because generators of clients fail on two media types.
#[utoipa::path(post, path = "/v1/me/password", tag = "self-service", security(()),
    request_body = PasswordChange,
    responses((status = 204, description = "The password is changed.")))]
async fn change_own_password(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    change: PasswordChange,
) -> Result<StatusCode, Problem> {
    let (Owner(ports, account), secret) = change.verify(&shared, &origin).await?;
    ports.account_set_secret(&account, secret).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Secure one's own account
///
/// Sets the password, ends all sessions and disables the whole inventory in one step. It deletes no mail and no script. If an identity
/// source holds the password, change it there first, and send an empty object. Do the same for an account without a password.
#[utoipa::path(post, path = "/v1/me/secure", tag = "self-service", security(("password" = [])), request_body = OwnSecuring,
    responses((status = 200, description = "What was disabled.", body = Inventory)))]
async fn secure_own_account(
    State(shared): State<Arc<Shared>>,
    Extension(origin): Extension<Origin>,
    Owner(ports, account): Owner,
    Body(securing): Body<OwnSecuring>,
) -> Result<Json<Inventory>, Problem> {
    let secret = match (securing.current_password, securing.new_password) {
        (None, None) => None,
        // A ticket alone must not set a password: somebody else may have found the browser open.
        (Some(current_password), Some(new_password)) => {
            let change = PasswordChange {
                username: existing(&ports, &account).await?.account.address.to_string(),
                current_password,
                new_password,
            };
            let (Owner(_, proven), secret) = change.verify(&shared, &origin).await?;
            if proven != account {
                return Err(StoreError::Unauthorized.into());
            }
            Some(secret)
        }
        _ => {
            return Err(Problem::invalid("give both `current_password` and `new_password`, or neither"));
        }
    };
    Ok(Json(ports.account_secure(&account, secret).await?.into()))
}

/// List one's own app passwords
#[utoipa::path(get, path = "/v1/me/app-passwords", tag = "self-service", security(("password" = [])),
    responses((status = 200, description = "All of them.", body = Page<AppPassword>)))]
async fn list_own_app_passwords(Owner(ports, account): Owner) -> Listed {
    credentials::list(&ports, &account).await
}

/// Create an app password for oneself
#[utoipa::path(post, path = "/v1/me/app-passwords", tag = "self-service", security(("password" = [])),
    request_body = NewAppPassword, responses((status = 201, description = "The password.", body = CreatedAppPassword)))]
async fn create_own_app_password(
    Owner(ports, account): Owner,
    recency: Recency,
    Body(new): Body<NewAppPassword>,
) -> Created {
    credentials::create(&ports, &account, recency, new).await
}

/// Revoke one of one's own app passwords
#[utoipa::path(delete, path = "/v1/me/app-passwords/{name}", tag = "self-service", security(("password" = [])),
    params(("name" = String, Path, example = "phone")), responses((status = 204, description = "It is revoked.")))]
async fn delete_own_app_password(
    Owner(ports, account): Owner,
    Path(name): Path<String>,
) -> Result<StatusCode, Problem> {
    credentials::delete(&ports, &account, &name).await
}
