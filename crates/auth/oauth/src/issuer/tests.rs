//! End-to-end token validation against an in-memory issuer.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use serde_json::json;
use tokio::task::JoinSet;

use super::*;
use crate::client::IssuerRequest;
use crate::options::ClientCredentials;
use crate::testing::{Script, SigningKey, good_claims, now, rules};

const DEMO: Result<&str, AccessTokenFault> = Ok("demo@example.org");

/// The key refresh interval.
const INTERVAL: Duration = Duration::from_secs(3600);

fn options() -> IssuerOptions {
    IssuerOptions {
        rules: rules(),
        keys: Some("https://id.example.org/certs".parse().unwrap()),
        algorithms: ["ES256", "RS256"].map(|name| name.parse().unwrap()).to_vec(),
        keys_interval: INTERVAL,
        introspection: None,
        credentials: None,
        timeout: Duration::from_secs(5),
    }
}

fn issuer(options: IssuerOptions) -> (Arc<Script>, Issuer) {
    let script = Arc::new(Script::default());
    let issuer = Issuer::new(options, Arc::clone(&script) as _, Clock::fixed(now()));
    (script, issuer)
}

async fn check(issuer: &Issuer, token: &str, expected: Result<&str, AccessTokenFault>) {
    let user = issuer.user_of(&Secret::new(token.to_owned())).await;
    let user = user.expect("the issuer responds");
    assert_eq!(user.as_ref().map(|user| user.address.as_str()), expected.as_ref().copied());
}

async fn is_unavailable(issuer: &Issuer, token: &str) -> bool {
    let user = issuer.user_of(&Secret::new(token.to_owned())).await;
    matches!(user, Err(AuthError::SourceUnavailable { .. }))
}

#[tokio::test(start_paused = true)]
async fn jwt_is_verified_with_issuer_keys() {
    let (script, issuer) = issuer(options());
    let (key, other) = (SigningKey::new("a"), SigningKey::new("a"));
    script.publish(&[&key]);
    check(&issuer, &key.token(), DEMO).await;
    check(&issuer, &other.token(), Err(AccessTokenFault::Signature)).await;
    let mut expired = good_claims();
    expired.insert("exp".to_owned(), 1.into());
    let expired = key.sign(&key.header(), &expired);
    check(&issuer, &expired, Err(AccessTokenFault::Expired)).await;
    check(&issuer, "opaque", Err(AccessTokenFault::Malformed)).await;
    assert_eq!(script.request_count(), 1, "the keys are cached");
}

/// RFC 8725 §2.1 and §3.1: rejects unsigned tokens and tokens whose HMAC is keyed with the public key.
#[tokio::test(start_paused = true)]
async fn token_header_cannot_weaken_verification() {
    let (script, issuer) = issuer(options());
    let key = SigningKey::new("a");
    script.publish(&[&key]);
    let part = |value: serde_json::Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let claims = part(good_claims().into());
    let unsigned = format!("{}.{claims}.", part(json!({"alg": "none"})));
    check(&issuer, &unsigned, Err(AccessTokenFault::Malformed)).await;
    let by_public_key = format!("{}.{claims}.AAAA", part(json!({"alg": "HS256", "kid": "a"})));
    check(&issuer, &by_public_key, Err(AccessTokenFault::Algorithm)).await;
    let logout = Header { typ: Some("logout+jwt".to_owned()), ..key.header() };
    let logout = key.sign(&logout, &good_claims());
    check(&issuer, &logout, Err(AccessTokenFault::Malformed)).await;
    // RFC 7515 §4.1.11.
    let critical = Header { crit: Some(vec!["exp".to_owned()]), ..key.header() };
    let critical = key.sign(&critical, &good_claims());
    check(&issuer, &critical, Err(AccessTokenFault::Malformed)).await;
    // RFC 9068 §2.1.
    let access = Header { typ: Some("application/at+jwt".to_owned()), ..key.header() };
    check(&issuer, &key.sign(&access, &good_claims()), DEMO).await;
}

#[tokio::test(start_paused = true)]
async fn unknown_key_id_triggers_refresh() {
    let (script, issuer) = issuer(options());
    let (old, new) = (SigningKey::new("old"), SigningKey::new("new"));
    script.publish(&[&old]);
    check(&issuer, &old.token(), DEMO).await;
    script.publish(&[&old, &new]);
    // Refreshes are rate-limited, because anyone can invent key ids.
    for _ in 0..5 {
        check(&issuer, &new.token(), Err(AccessTokenFault::Key)).await;
    }
    assert_eq!(script.request_count(), 1);
    tokio::time::advance(Duration::from_secs(10)).await;
    check(&issuer, &new.token(), DEMO).await;
    check(&issuer, &old.token(), DEMO).await;
    assert_eq!(script.request_count(), 2);
}

/// RFC 7517 §4.5: key ids are optional, and then only a failed signature reveals a new key.
#[tokio::test(start_paused = true)]
async fn bad_signature_triggers_refresh_without_key_ids() {
    let (script, issuer) = issuer(options());
    let (old, new) = (SigningKey::new("old"), SigningKey::new("new"));
    let publish = |key: &SigningKey| {
        let mut key = key.public();
        key.as_object_mut().unwrap().remove("kid");
        script.answer(&json!({ "keys": [key] }));
    };
    let token = |key: &SigningKey| {
        let unnamed = Header { kid: None, ..key.header() };
        key.sign(&unnamed, &good_claims())
    };
    publish(&old);
    check(&issuer, &token(&old), DEMO).await;
    publish(&new);
    // Rate-limited, as with key ids.
    check(&issuer, &token(&new), Err(AccessTokenFault::Signature)).await;
    assert_eq!(script.request_count(), 1);
    tokio::time::advance(Duration::from_secs(10)).await;
    check(&issuer, &token(&new), DEMO).await;
    check(&issuer, &token(&old), Err(AccessTokenFault::Signature)).await;
    assert_eq!(script.request_count(), 2);
}

#[tokio::test(start_paused = true)]
async fn cached_keys_stay_valid_during_outage() {
    let (script, issuer) = issuer(options());
    let (key, new) = (SigningKey::new("a"), SigningKey::new("b"));
    assert!(is_unavailable(&issuer, &key.token()).await, "no keys are cached yet");
    assert!(is_unavailable(&issuer, &key.token()).await, "fails fast");
    assert_eq!(script.request_count(), 1);
    script.publish(&[&key]);
    let checks = async {
        tokio::time::sleep(INTERVAL * 3).await;
        assert!(script.request_count() > 4, "the refresh is retried");
        check(&issuer, &key.token(), DEMO).await;
        assert!(is_unavailable(&issuer, &new.token()).await, "the issuer may have added this key");
        script.publish(&[&new]);
        tokio::time::sleep(INTERVAL).await;
        check(&issuer, &new.token(), DEMO).await;
        script.publish(&[&new]);
        check(&issuer, &key.token(), Err(AccessTokenFault::Key)).await;
    };
    tokio::select! {
        () = issuer.run_key_refresh() => panic!("the refresh loop ended"),
        () = checks => {}
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_logins_fetch_keys_once() {
    let (script, issuer) = issuer(options());
    let key = SigningKey::new("a");
    script.publish(&[&key]);
    let token = key.token();
    let logins = tokio::join!(
        check(&issuer, &token, DEMO),
        check(&issuer, &token, DEMO),
        check(&issuer, &token, DEMO),
    );
    assert_eq!((logins, script.request_count()), (((), (), ()), 1));
}

fn introspection_options() -> IssuerOptions {
    IssuerOptions {
        keys: None,
        introspection: Some("https://id.example.org/introspect".parse().unwrap()),
        credentials: Some(ClientCredentials {
            id: "mail server-1".to_owned(),
            secret: Secret::new("a:b_c.d*e".to_owned()),
        }),
        ..options()
    }
}

/// RFC 7662 §2.
#[tokio::test(start_paused = true)]
async fn opaque_tokens_are_introspected() {
    let (script, issuer) = issuer(introspection_options());
    let mut answer = good_claims();
    answer.insert("active".to_owned(), true.into());
    script.answer(&answer.into());
    check(&issuer, "a/b", DEMO).await;
    check(&issuer, "a/b", DEMO).await;
    assert_eq!(script.request_count(), 1, "the result is cached");
    let issuer_request = script.requests.lock().pop().unwrap();
    let form = issuer_request.form.unwrap();
    assert_eq!(form.expose(), "token=a%2Fb&token_type_hint=access_token");
    // `mail%20server-1:a%3Ab_c.d*e`, RFC 6749 §2.3.1.
    let authorization = issuer_request.authorization.unwrap();
    assert_eq!(authorization.expose(), "Basic bWFpbCUyMHNlcnZlci0xOmElM0FiX2MuZCpl");
    tokio::time::advance(Duration::from_secs(31)).await;
    script.answer(&json!({"active": false}));
    check(&issuer, "a/b", Err(AccessTokenFault::Inactive)).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_logins_introspect_token_once() {
    let (script, issuer) = issuer(introspection_options());
    script.answer(&json!({"active": false}));
    let inactive: Result<&str, _> = Err(AccessTokenFault::Inactive);
    let logins = tokio::join!(
        check(&issuer, "x", inactive),
        check(&issuer, "x", inactive),
        check(&issuer, "x", inactive),
    );
    assert_eq!((logins, script.request_count()), (((), (), ()), 1));
}

/// Takes one second to report any token as revoked.
struct Slow;

#[async_trait]
impl Transport for Slow {
    async fn fetch(&self, _: IssuerRequest) -> Result<Bytes, OAuthError> {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(Bytes::from_static(b"{\"active\":false}"))
    }
}

/// Every admitted login gets a result, even if queueing exceeds the request timeout; the others fail immediately.
#[tokio::test(start_paused = true)]
async fn introspection_is_concurrent_and_bounded() {
    let issuer = Arc::new(Issuer::new(introspection_options(), Arc::new(Slow), Clock::fixed(now())));
    let mut logins = JoinSet::new();
    for number in 0..300 {
        let (issuer, token) = (Arc::clone(&issuer), Secret::new(format!("token {number}")));
        logins.spawn(async move { issuer.user_of(&token).await.is_ok() });
    }
    let outcomes = tokio::time::timeout(Duration::from_secs(60), logins.join_all()).await;
    let outcomes = outcomes.expect("sequential requests would take five minutes");
    let answered = outcomes.into_iter().filter(|is_answered| *is_answered).count();
    assert_eq!(answered, 256);
}

#[tokio::test(start_paused = true)]
async fn issuer_failure_is_not_token_rejection() {
    let (script, issuer) = issuer(introspection_options());
    assert!(is_unavailable(&issuer, "x").await);
    script.answer(&json!({"error": "invalid_client"}));
    assert!(is_unavailable(&issuer, "x").await);
    script.answer(&json!([]));
    assert!(is_unavailable(&issuer, "x").await);
    script.answer(&json!({"active": false}));
    check(&issuer, "x", Err(AccessTokenFault::Inactive)).await;
}

/// If both are configured, JWTs are verified locally.
#[tokio::test(start_paused = true)]
async fn only_opaque_tokens_are_introspected() {
    let (script, issuer) = issuer(IssuerOptions { keys: options().keys, ..introspection_options() });
    let key = SigningKey::new("a");
    script.publish(&[&key]);
    check(&issuer, &key.token(), DEMO).await;
    script.answer(&json!({"active": false}));
    check(&issuer, "opaque", Err(AccessTokenFault::Inactive)).await;
    let asked = script.requests.lock().iter().map(|one| one.endpoint.to_string()).collect::<Vec<_>>();
    assert_eq!(asked, ["https://id.example.org/certs", "https://id.example.org/introspect"]);
}

#[test]
fn hint_includes_discovery_url() {
    let (_, issuer) = issuer(options());
    let expected = "https://id.example.org/realms/mail/.well-known/openid-configuration";
    assert_eq!(issuer.hint().discovery_url.as_deref(), Some(expected));
    assert_eq!(issuer.hint().scope.as_deref(), Some("mail.read"));
}

#[tokio::test(start_paused = true)]
async fn only_a_bounded_number_of_logins_wait_for_the_keys() {
    use futures::FutureExt;

    let (_, issuer) = issuer(options());
    let token = SigningKey::new("a").token();
    let mut waiting = Vec::new();
    for _ in 0..crate::key_cache::WAITING_MAX {
        let mut login = Box::pin(tokio::task::unconstrained(is_unavailable(&issuer, &token)));
        assert_eq!((&mut login).now_or_never(), None);
        waiting.push(login);
    }
    assert_eq!(is_unavailable(&issuer, &token).now_or_never(), Some(true));
}
