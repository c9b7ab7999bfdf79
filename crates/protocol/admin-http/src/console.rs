//! The web console: one page that calls only `/v1`, and so has no authority of its own. Its sources are in `console/`.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::http::Uri;
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY};
use axum::routing::get;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::role::Shared;

const STYLE: &str = include_str!("../console/style.css");
const SCRIPT: &str = concat!(
    include_str!("../console/dom.js"),
    include_str!("../console/format.js"),
    include_str!("../console/api.js"),
    include_str!("../console/ui.js"),
    include_str!("../console/forms.js"),
    include_str!("../console/oidc.js"),
    include_str!("../console/login.js"),
    include_str!("../console/history.js"),
    include_str!("../console/passwords.js"),
    include_str!("../console/access.js"),
    include_str!("../console/settings.js"),
    include_str!("../console/undelete.js"),
    include_str!("../console/removals.js"),
    include_str!("../console/lifecycle.js"),
    include_str!("../console/account.js"),
    include_str!("../console/teams.js"),
    include_str!("../console/tokens.js"),
    include_str!("../console/domain.js"),
    include_str!("../console/search.js"),
    include_str!("../console/main.js"),
);

pub(crate) fn routes(shared: &Shared) -> Router<Arc<Shared>> {
    if !shared.options.has_console {
        return Router::new();
    }
    let provider = shared.parts.single_sign_on.as_ref();
    let issuer = provider.map(|provider| provider.issuers.main.url());
    let site = json!({ "selfService": shared.options.self_service, "issuer": issuer, "clientId": provider.map(|provider| &provider.client_id) });
    let page = format!(
        include_str!("../console/page.html"),
        site = site.to_string().replace('<', "\\u003c"),
        style = STYLE,
        script = SCRIPT
    );
    let [style, script] = [STYLE, SCRIPT].map(|source| BASE64_STANDARD.encode(Sha256::digest(source)));
    let policy = format!(
        "default-src 'none'; style-src 'sha256-{style}'; script-src 'sha256-{script}'; img-src data:; connect-src 'self' {}; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
        issuer.and_then(origin_of).unwrap_or_default()
    );
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8".to_owned()),
        (CONTENT_SECURITY_POLICY, policy),
        (REFERRER_POLICY, "no-referrer".to_owned()),
    ];
    let page = get((headers, Bytes::from(page)));
    Router::new()
        .route("/console", page.clone())
        .route("/console/", page)
}

fn origin_of(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    Some(format!("{}://{}", uri.scheme()?, uri.authority()?))
}
