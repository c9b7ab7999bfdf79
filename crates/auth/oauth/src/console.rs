//! The web console as a client of the main issuer: discovery, and the redemption of authorization codes.

use std::sync::Arc;
use std::time::Duration;

use http_client::Endpoint;
use percent_encoding::utf8_percent_encode;
use sasl::Secret;
use serde_json::Value;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::Instant;

use crate::client::{IssuerClient, IssuerRequest, Transport};
use crate::error::OAuthError;
use crate::introspection::{FORM, authorization};
use crate::options::{ClientCredentials, IssuerOptions};

/// How long a discovery is reused, and how long a failed one.
const DISCOVERY_TTL: Duration = Duration::from_mins(10);
const FAILURE_TTL: Duration = Duration::from_secs(10);
/// Anyone can send a code, so only this many wait for the issuer.
const REDEMPTIONS_MAX: usize = 16;

/// The console's registration at the issuer.
pub struct ConsoleClient {
    id: String,
    credentials: Option<ClientCredentials>,
    issuer: String,
    client: IssuerClient,
    /// The last outcome, and until when it holds. The lock is held during a request, so that callers share it.
    discovered: Mutex<Option<(Instant, Result<ProviderEndpoints, String>)>>,
    redemptions: Semaphore,
}

/// Where a login begins and ends (OpenID Connect Discovery §3).
#[derive(Debug, Clone)]
pub struct ProviderEndpoints {
    /// The browser goes here.
    pub authorization: Endpoint,
    /// Codes are redeemed here. Google and Cognito have it on another host than the issuer.
    pub token: Endpoint,
    /// Whether that takes the client's secret only in the form, and not by HTTP Basic.
    wants_secret_in_form: bool,
}

/// What a browser has after its visit to the provider (RFC 6749 §4.1.3, RFC 7636 §4.5).
pub struct AuthorizationCode {
    /// The code.
    pub code: Secret<String>,
    /// The PKCE verifier.
    pub verifier: Secret<String>,
    /// The redirect URI of the authorization request.
    pub redirect_uri: String,
}

impl ConsoleClient {
    /// Creates a client. It is confidential if it has a secret.
    pub fn new(
        id: String,
        secret: Option<Secret<String>>,
        issuer: &IssuerOptions,
        transport: Arc<dyn Transport>,
    ) -> Self {
        let credentials = secret.map(|secret| ClientCredentials { id: id.clone(), secret });
        Self {
            id,
            credentials,
            issuer: issuer.rules.issuer.clone(),
            client: IssuerClient::new(transport, issuer.timeout),
            discovered: Mutex::default(),
            redemptions: Semaphore::new(REDEMPTIONS_MAX),
        }
    }

    /// Returns the client ID, which is the audience of its ID tokens.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns whether the client has a secret, so that only the server can redeem codes.
    #[must_use]
    pub fn is_confidential(&self) -> bool {
        self.credentials.is_some()
    }

    /// Returns the provider's endpoints, from a cache.
    pub async fn endpoints(&self) -> Result<ProviderEndpoints, String> {
        let mut discovered = self.discovered.lock().await;
        if let Some((_, outcome)) = discovered.as_ref().filter(|(until, _)| Instant::now() < *until) {
            return outcome.clone();
        }
        let outcome = self.discover().await;
        if let Err(reason) = &outcome {
            tracing::warn!(
                reason,
                "failed to read the identity provider's endpoints; single sign-on may fail"
            );
        }
        let ttl = if outcome.is_ok() { DISCOVERY_TTL } else { FAILURE_TTL };
        let earlier = discovered.take().and_then(|(_, earlier)| earlier.ok());
        let outcome = outcome.or_else(|reason| earlier.ok_or(reason));
        *discovered = Some((Instant::now() + ttl, outcome.clone()));
        outcome
    }

    /// Returns the ID token for a code, unverified.
    pub async fn redeem(&self, grant: &AuthorizationCode) -> Result<Secret<String>, String> {
        let _permit = self.redemptions.try_acquire().map_err(|_| OAuthError::Busy.detail())?;
        let [code, verifier, redirect_uri] =
            [grant.code.expose(), grant.verifier.expose(), &grant.redirect_uri]
                .map(|value| utf8_percent_encode(value, FORM));
        let mut form = format!(
            "grant_type=authorization_code&code={code}&code_verifier={verifier}&redirect_uri={redirect_uri}"
        );
        let endpoints = self.endpoints().await?;
        let mut credentials = self.credentials.as_ref();
        if endpoints.wants_secret_in_form
            && let Some(ClientCredentials { id, secret }) = credentials.take()
        {
            for (name, value) in [("&client_id=", id), ("&client_secret=", secret.expose())] {
                form.extend([name].into_iter().chain(utf8_percent_encode(value, FORM)));
            }
        }
        let request = IssuerRequest {
            endpoint: endpoints.token,
            form: Some(form.into()),
            authorization: credentials.map(authorization),
        };
        let response = self.fetch(request).await.map_err(|error| match error {
            // RFC 6749 §5.2 allows both for a wrong secret.
            OAuthError::Status(status @ (400 | 401)) => {
                format!("the identity provider refuses the code or `console.client_secret_file` (HTTP status {status})")
            }
            error @ OAuthError::Refused(400 | 401, _) => {
 format!("the identity provider refuses the code or `console.client_secret_file` ({error})") }
            error => format!("the identity provider's token endpoint: {}", error.detail()),
        })?;
        let token = response.get("id_token").and_then(Value::as_str);
        let token = token.ok_or("the identity provider sends no ID token")?;
        Ok(Secret::new(token.to_owned()))
    }

    /// Reads the discovery document (OpenID Connect Discovery §4).
    pub(crate) async fn discover(&self) -> Result<ProviderEndpoints, String> {
        let url = format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'));
        let failed = |error: OAuthError| format!("{url}: {}", error.detail());
        let request = IssuerRequest {
            endpoint: url.parse::<Endpoint>().map_err(|error| failed(error.into()))?,
            form: None,
            authorization: None,
        };
        let document = self.fetch(request).await.map_err(failed)?;
        let text = |name| document.get(name).and_then(Value::as_str).unwrap_or_default();
        // §4.3.
        if text("issuer") != self.issuer {
            return Err(format!("{url} names the issuer {:?}, which is not `oauth.issuer`", text("issuer")));
        }
        let endpoint = |name| {
            let parsed = text(name).parse::<Endpoint>();
            parsed.map_err(|_| format!("{url} has no `{name}` that uses HTTPS"))
        };
        // §3: without a list, HTTP Basic is the default.
        let methods = document.get("token_endpoint_auth_methods_supported").and_then(Value::as_array);
        let offers =
            |method: &str| methods.is_some_and(|methods| methods.iter().any(|offered| offered == method));
        Ok(ProviderEndpoints {
            wants_secret_in_form: offers("client_secret_post") && !offers("client_secret_basic"),
            authorization: endpoint("authorization_endpoint")?,
            token: endpoint("token_endpoint")?,
        })
    }

    async fn fetch(&self, request: IssuerRequest) -> Result<Value, OAuthError> {
        let body = self.client.fetch(request).await?;
        serde_json::from_slice(&body).map_err(|_| OAuthError::Malformed("JSON object"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::{Script, rules};

    fn client() -> (Arc<Script>, ConsoleClient) {
        let options = IssuerOptions {
            rules: rules(),
            keys: None,
            algorithms: Vec::new(),
            keys_interval: Duration::MAX,
            introspection: None,
            credentials: None,
            timeout: Duration::from_secs(5),
        };
        let script = Arc::new(Script::default());
        let secret = Some(Secret::new("y".to_owned()));
        let client = ConsoleClient::new("x".to_owned(), secret, &options, Arc::clone(&script) as _);
        (script, client)
    }

    fn document(issuer: &str, token: &str) -> Value {
        json!({"issuer": issuer, "authorization_endpoint": "https://id.example.org/auth", "token_endpoint": token})
    }

    #[tokio::test(start_paused = true)]
    async fn code_stays_one_field_and_a_discovery_outlasts_an_outage() {
        let (script, client) = client();
        script.answer(&document(&rules().issuer, "https://tokens.example.net/token"));
        script.answer(&json!({"id_token": "a.b.c"}));
        let grant = AuthorizationCode {
            code: Secret::new("1&grant_type=password".to_owned()),
            verifier: Secret::new("v".to_owned()),
            redirect_uri: "https://mail.example.org/console".to_owned(),
        };
        assert_eq!(client.redeem(&grant).await.unwrap().expose(), "a.b.c");
        let sent = script.requests.lock().pop().unwrap();
        assert_eq!(sent.endpoint.host(), "tokens.example.net");
        assert_eq!(sent.authorization.unwrap().expose(), "Basic eDp5");
        assert!(sent.form.unwrap().expose().contains("&code=1%26grant_type%3Dpassword&"));
        tokio::time::advance(DISCOVERY_TTL).await;
        assert!(client.endpoints().await.is_ok());
        assert_eq!(script.request_count(), 2, "the discovery was repeated");
    }

    #[tokio::test(start_paused = true)]
    async fn secret_is_sent_as_the_discovery_offers() {
        for (methods, is_in_form) in
            [(&["client_secret_post"][..], true), (&["client_secret_post", "client_secret_basic"], false)]
        {
            let (script, client) = client();
            let mut document = document(&rules().issuer, "https://id.example.org/token");
            document["token_endpoint_auth_methods_supported"] = json!(methods);
            script.answer(&document);
            script.answer(&json!({"id_token": "a.b.c"}));
            let secret = || Secret::new("s".to_owned());
            let grant = AuthorizationCode { code: secret(), verifier: secret(), redirect_uri: String::new() };
            client.redeem(&grant).await.unwrap();
            let sent = script.requests.lock().pop().unwrap();
            assert_eq!(sent.authorization.is_none(), is_in_form);
            assert_eq!(sent.form.unwrap().expose().ends_with("&client_id=x&client_secret=y"), is_in_form);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn discovery_names_what_is_wrong() {
        let (script, client) = client();
        script.answer(&document("https://other.example.org", "https://id.example.org/token"));
        script.answer(&document(&rules().issuer, "http://id.example.org/token"));
        for cause in ["is not `oauth.issuer`", "no `token_endpoint`", "status 503"] {
            let reason = client.discover().await.unwrap_err();
            assert!(reason.contains(cause), "{reason}");
        }
    }
}
