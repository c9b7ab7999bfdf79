//! Passwords and app passwords.

use admin_access::Guard;
use axum::Json;
use axum::extract::Path;
use axum::http::{HeaderMap, StatusCode};
use mailstore::address::Address;
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{AccountSelector, Administration};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use crate::accounts::{changeable, existing};
use crate::callers::Admin;
use crate::input::{self, AccountPath, Body};
use crate::problem::Problem;
use crate::recency::Recency;
use crate::routes::Routes;
use crate::tickets::has_ticket;
use crate::views::{AppPassword, Page};

/// Minimum length of a password that a person chooses (NIST SP 800-63B).
const PASSWORD_CHARS_MIN: usize = 8;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewPassword {
    #[schema(format = Password, example = "correct horse battery")]
    pub(crate) password: Option<String>,
    /// In place of `password`: a hash in Dovecot or crypt(3) format.
    pub(crate) password_hash: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewAppPassword {
    #[schema(example = "phone")]
    name: String,
    /// Some of `imap`, `pop3`, `managesieve` and `submission`; all if left out.
    #[schema(example = json!(["imap", "submission"]))]
    protocols: Option<Vec<String>>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct CreatedAppPassword {
    name: String,
    /// The password is shown only this once.
    password: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(crate) struct AppPasswordPath {
    /// The account's login address or id.
    #[param(example = "anna@example.org")]
    account: String,
    #[param(example = "phone")]
    name: String,
}

pub(crate) type Listed = Result<Json<Page<AppPassword>>, Problem>;
pub(crate) type Created = Result<(StatusCode, Json<CreatedAppPassword>), Problem>;

/// Refuses a password that is easy to guess.
pub(crate) fn check_strength(password: &str, address: Option<&Address>) -> Result<(), Problem> {
    if password.chars().count() >= PASSWORD_CHARS_MIN && !sasl::is_weak(password, address) {
        return Ok(());
    }
    let detail =
        format!("the new password is easy to guess, or has fewer than {PASSWORD_CHARS_MIN} characters");
    Err(Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "weak_password", detail)
        .with_values([PASSWORD_CHARS_MIN]))
}

/// Refuses a weak password that staff have typed into the console. Programs may set any, as in a migration.
pub(crate) async fn check_typed_password(
    headers: &HeaderMap,
    ports: &Guard,
    account: &AccountSelector,
    password: Option<&str>,
) -> Result<(), Problem> {
    if let Some(password) = password
        && has_ticket(headers)
    {
        check_strength(password, Some(&existing(ports, account).await?.account.address))?;
    }
    Ok(())
}

fn name(text: &str) -> Result<AppPasswordName, Problem> {
    AppPasswordName::parse(text).ok_or_else(|| {
        Problem::invalid("`name` must have 1 to 100 bytes and no control characters").because("invalid_name")
    })
}

pub(crate) async fn list(ports: &Guard, account: &AccountSelector) -> Listed {
    let passwords = existing(ports, account).await?.app_passwords;
    Ok(Json(passwords.into_iter().map(AppPassword::from).collect()))
}

pub(crate) async fn create(
    ports: &Guard,
    account: &AccountSelector,
    recency: Recency,
    new: NewAppPassword,
) -> Created {
    recency.require()?;
    let protocols = match &new.protocols {
        None => Some(Protocols::ALL),
        Some(names) if names.is_empty() => None,
        Some(names) => Protocols::named(names.iter().map(String::as_str)),
    };
    let unknown =
        || Problem::invalid(format!("`protocols` must list some of {}", Protocols::NAMES.join(", ")));
    let name = AppPasswordName::for_new_password(name(&new.name)?.as_str()).ok_or_else(|| {
        Problem::invalid("`name` must not have `.` or `..` as a path segment").because("dots_in_name")
    })?;
    let password = ports.app_password_add(account, name.clone(), protocols.ok_or_else(unknown)?).await?;
    let created = CreatedAppPassword { name: name.as_str().to_owned(), password: password.to_string() };
    Ok((StatusCode::CREATED, Json(created)))
}

pub(crate) async fn delete(
    ports: &Guard,
    account: &AccountSelector,
    text: &str,
) -> Result<StatusCode, Problem> {
    ports.app_password_remove(account, &name(text)?).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(crate) fn routes() -> Routes {
    Routes::new()
        .routes(routes!(set_password))
        .routes(routes!(list_app_passwords, create_app_password))
        .routes(routes!(delete_app_password))
}

/// Set the password of an account and end its sessions
#[utoipa::path(put, path = "/v1/accounts/{account}/password", tag = "passwords", params(AccountPath),
    request_body = NewPassword, responses((status = 204, description = "The password is changed.")))]
async fn set_password(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    headers: HeaderMap,
    Body(new): Body<NewPassword>,
) -> Result<StatusCode, Problem> {
    check_typed_password(&headers, &ports, &path.selector()?, new.password.as_deref()).await?;
    let secret = input::secret(new.password, new.password_hash)?;
    let account = changeable(&ports, path.selector()?).await?;
    // Programs may set the same password again, as in a synchronisation.
    if has_ticket(&headers) {
        ports.account_reset_secret(&account, secret).await?;
    } else {
        ports.account_set_secret(&account, secret).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// List the app passwords of an account
#[utoipa::path(get, path = "/v1/accounts/{account}/app-passwords", tag = "passwords", params(AccountPath),
    responses((status = 200, description = "All of them.", body = Page<AppPassword>)))]
async fn list_app_passwords(Admin(ports): Admin, Path(path): Path<AccountPath>) -> Listed {
    list(&ports, &path.selector()?).await
}

/// Create an app password
#[utoipa::path(post, path = "/v1/accounts/{account}/app-passwords", tag = "passwords", params(AccountPath),
    request_body = NewAppPassword, responses((status = 201, description = "The password.", body = CreatedAppPassword)))]
async fn create_app_password(
    Admin(ports): Admin,
    Path(path): Path<AccountPath>,
    recency: Recency,
    Body(new): Body<NewAppPassword>,
) -> Created {
    create(&ports, &changeable(&ports, path.selector()?).await?, recency, new).await
}

/// Revoke an app password and end its sessions
#[utoipa::path(delete, path = "/v1/accounts/{account}/app-passwords/{name}", tag = "passwords", params(AppPasswordPath),
    responses((status = 204, description = "It is revoked.")))]
async fn delete_app_password(
    Admin(ports): Admin,
    Path(path): Path<AppPasswordPath>,
) -> Result<StatusCode, Problem> {
    delete(&ports, &input::account(&path.account)?, &path.name).await
}
