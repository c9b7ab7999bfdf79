//! The web console: one page that calls only `/v1`, and so has no authority of its own. Its sources are in `console/`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::extract::State;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY};
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use http_server::Origin;
use oauth::{AuthorizationCode, ConsoleClient};
use sasl::Secret;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::input::Body;
use crate::problem::Problem;
use crate::role::Shared;

const STYLE: &str = include_str!("../console/style.css");
/// The modules of `console`, which `build.rs` joins.
const SCRIPT: &str = include_str!(concat!(env!("OUT_DIR"), "/script.js"));
/// The files of `console/languages`, which `build.rs` joins.
const LANGUAGES: &str = include_str!(concat!(env!("OUT_DIR"), "/languages.json"));

/// All of the Content Security Policy but the origins that the page may call.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let [style, script] = [STYLE, SCRIPT].map(|source| BASE64_STANDARD.encode(Sha256::digest(source)));
    format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; img-src data:; base-uri 'none'; \
         form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'"
    )
});

/// The name of the token in the demo's link. The page takes a token from a link only where this one exists, which the API cannot issue.
pub const DEMO_TOKEN: &str = "facteur-demo-link";

/// Logins with a password or token must not wait for an identity provider that hangs.
const DISCOVERY_WAIT_MAX: Duration = Duration::from_secs(2);

/// What the console shows of its provider.
#[derive(Clone, Debug)]
pub struct ConsoleOptions {
    /// The name.
    pub name: String,
    /// The logo.
    pub logo: Option<Logo>,
    /// Where users get help.
    pub help_url: Option<String>,
    /// What users enter in a mail program, the preferred ones first.
    pub servers: Vec<MailServer>,
    /// Whether the site has a smarthost, without which no vacation reply is sent.
    pub sends_mail: bool,
    /// Whether the site allows forwards.
    pub allows_forwards: bool,
}

/// A picture, as a `data:` URL. Browsers run no script in an SVG that is shown as a picture.
#[derive(Clone, Debug, Serialize)]
pub struct Logo(String);

/// A server for mail programs.
#[derive(Clone, Debug, Serialize)]
pub struct MailServer {
    /// `imap`, `pop3` or `submission`.
    pub protocol: &'static str,
    /// The server's host name.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// Whether TLS begins with STARTTLS.
    pub starttls: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Redemption {
    code: String,
    code_verifier: String,
    redirect_uri: String,
}

impl Logo {
    /// Maximum size of the file. Every page load includes it.
    pub const BYTES_MAX: usize = 256 * 1024;

    /// Recognises a picture by its content.
    ///
    /// # Errors
    /// A description of what is wrong with the file.
    pub fn new(file: &[u8]) -> Result<Self, &'static str> {
        let format = match file {
            _ if file.len() > Self::BYTES_MAX => return Err("the file is larger than 256 KiB"),
            [0x89, b'P', b'N', b'G', ..] => "png",
            [0xff, 0xd8, 0xff, ..] => "jpeg",
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => "webp",
            _ if file.windows(4).any(|tag| tag == b"<svg") => "svg+xml",
            _ => return Err("the file is not a PNG, JPEG or WebP picture, or SVG in UTF-8"),
        };
        Ok(Self(format!("data:image/{format};base64,{}", BASE64_STANDARD.encode(file))))
    }
}

pub(crate) fn routes(shared: &Shared) -> Router<Arc<Shared>> {
    let Some(options) = shared.options.console.clone().map(Arc::new) else {
        return Router::new();
    };
    let page = get(async move |State(shared): State<Arc<Shared>>, Extension(origin): Extension<Origin>| {
        page(&shared, &options, &origin).await
    });
    Router::new()
        .route("/console", page.clone())
        .route("/console/", page)
        .route("/console/code", post(redeem_code))
}

async fn page(shared: &Shared, options: &ConsoleOptions, origin: &Origin) -> Response {
    let (provider, origins) = describe_provider(shared).await.unzip();
    let site = json!({
        "selfService": shared.options.self_service,
        "isDemo": shared.topology().is_ok_and(|known| known.api_tokens.values().any(|token| token.name == DEMO_TOKEN)),
        "client": origin.client.address.to_string(),
        "name": options.name,
        "logo": options.logo,
        "helpUrl": options.help_url,
        "servers": options.servers,
        "sendsMail": options.sends_mail,
        "allowsForwards": options.allows_forwards,
        "provider": provider,
    });
    let [site, languages] = [&site.to_string(), LANGUAGES].map(|json| json.replace('<', "\\u003c"));
    let page = format!(
        include_str!("../console/page.html"),
        site = site,
        languages = languages,
        style = STYLE,
        script = SCRIPT
    );
    let policy = format!("{}; connect-src 'self' {}", *POLICY, origins.unwrap_or_default());
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (CONTENT_SECURITY_POLICY, policy),
        (REFERRER_POLICY, "no-referrer".to_owned()),
    ];
    (headers, page).into_response()
}

/// Returns what the page needs for single sign-on, and the origins that it may call for that.
async fn describe_provider(shared: &Shared) -> Option<(Value, String)> {
    let issuer = shared.parts.single_sign_on.as_ref()?.main.url();
    let client = client(shared)?;
    let found = tokio::time::timeout(DISCOVERY_WAIT_MAX, client.endpoints()).await;
    // The cause is in the log, and may name internal hosts.
    let endpoints = found.ok().and_then(Result::ok);
    let token = endpoints.as_ref().map(|endpoints| endpoints.token.uri());
    let provider = json!({
        "issuer": issuer,
        "clientId": client.id(),
        "hasSecret": client.is_confidential(),
        "authorizationEndpoint": endpoints.as_ref().map(|endpoints| endpoints.authorization.uri().to_string()),
        "tokenEndpoint": token.map(Uri::to_string),
    });
    if client.is_confidential() {
        return Some((provider, String::new()));
    }
    let called = issuer.parse::<Uri>().into_iter().chain(token.cloned());
    Some((provider, called.filter_map(|uri| origin_of(&uri)).collect::<Vec<_>>().join(" ")))
}

/// Redeems an authorization code with the client's secret. The browser has the PKCE verifier, checks the nonce, and logs in with the token.
async fn redeem_code(
    State(shared): State<Arc<Shared>>,
    Body(redemption): Body<Redemption>,
) -> Result<Json<Value>, Problem> {
    let refuse = |detail| Problem::new(StatusCode::FORBIDDEN, "single_sign_on", detail);
    let client = client(&shared).filter(|client| client.is_confidential());
    let client = client.ok_or_else(|| refuse("the console has no client secret".to_owned()))?;
    let grant = AuthorizationCode {
        code: Secret::new(redemption.code),
        verifier: Secret::new(redemption.code_verifier),
        redirect_uri: redemption.redirect_uri,
    };
    let token = client.redeem(&grant).await.map_err(refuse)?;
    Ok(Json(json!({ "id_token": token.expose() })))
}

fn client(shared: &Shared) -> Option<&ConsoleClient> {
    shared.parts.single_sign_on.as_ref()?.console.as_ref()
}

/// Returns `None` for a host whose name would add to the policy.
fn origin_of(uri: &Uri) -> Option<String> {
    let origin = format!("{}://{}", uri.scheme()?, uri.authority()?);
    (!origin.contains([';', ',', '\'', '*'])).then_some(origin)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logo_is_recognised_by_its_content() {
        let svg = "\u{feff}<?xml version=\"1.0\"?>\r\n<svg/>".as_bytes();
        for (file, format) in [(svg, "svg+xml"), (b"\x89PNG\r\n", "png"), (b"RIFF1234WEBPVP8 ", "webp")] {
            let Logo(url) = Logo::new(file).expect(format);
            assert!(url.starts_with(&format!("data:image/{format};")), "{url}");
        }
        for file in [&b""[..], b"%PDF-1.7", &svg.repeat(Logo::BYTES_MAX)] {
            assert!(Logo::new(file).is_err());
        }
    }
}
