//! The HTTP transport for issuer requests.

use async_trait::async_trait;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, StatusCode};
use http_client::{HttpClient, HttpError};
use sasl::Secret;

use crate::client::{IssuerRequest, Transport};
use crate::error::OAuthError;

#[async_trait]
impl Transport for HttpClient {
    async fn fetch(&self, issuer_request: IssuerRequest) -> Result<Bytes, OAuthError> {
        let response = self.send(&issuer_request.endpoint, request(&issuer_request)?).await?;
        match response.status() {
            StatusCode::OK => Ok(response.into_body()),
            status => Err(failure(status.as_u16(), response.body())),
        }
    }
}

fn failure(status: u16, body: &[u8]) -> OAuthError {
    const CHARACTERS_MAX: usize = 300;
    let document = serde_json::from_slice::<serde_json::Value>(body).unwrap_or_default();
    let parts =
        ["error", "error_description"].map(|name| document.get(name).and_then(|value| value.as_str()));
    let text = parts.into_iter().flatten().collect::<Vec<_>>().join(": ");
    if text.is_empty() {
        return OAuthError::Status(status);
    }
    let printable = text.chars().map(|character| if character.is_control() { ' ' } else { character });
    OAuthError::Refused(status, printable.take(CHARACTERS_MAX).collect())
}

fn request(issuer_request: &IssuerRequest) -> Result<Request<Bytes>, HttpError> {
    let mut request = Request::builder().header(ACCEPT, "application/json");
    if let Some(authorization) = &issuer_request.authorization {
        let mut value = HeaderValue::try_from(authorization.expose().as_str()).map_err(http::Error::from)?;
        value.set_sensitive(true);
        request = request.header(AUTHORIZATION, value);
    }
    let form = issuer_request.form.as_ref().map(Secret::expose);
    if form.is_some() {
        request = request.method(Method::POST).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
    }
    let body = form.map_or_else(Bytes::new, |form| Bytes::copy_from_slice(form.as_bytes()));
    Ok(request.body(body)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn issuer_request(form: Option<&str>) -> IssuerRequest {
        IssuerRequest {
            endpoint: "https://id.example.org/keys".parse().unwrap(),
            form: form.map(|form| Secret::new(form.to_owned())),
            authorization: form.map(|_| Secret::new("Basic eDp5".to_owned())),
        }
    }

    #[test]
    fn error_response_keeps_the_reason_on_one_line() {
        let body = br#"{"error": "invalid_client", "error_description": "wrong\nmethod"}"#;
        assert_eq!(failure(401, body).to_string(), "HTTP status 401, invalid_client: wrong method");
        assert!(matches!(failure(502, b"<html>"), OAuthError::Status(502)));
    }

    #[test]
    fn request_with_form_uses_post() {
        let read = request(&issuer_request(None)).unwrap();
        assert_eq!((read.method(), read.body().len()), (&Method::GET, 0));
        let posted = request(&issuer_request(Some("token=x"))).unwrap();
        assert_eq!(posted.method(), Method::POST);
        assert_eq!(posted.headers()[AUTHORIZATION], "Basic eDp5");
        assert_eq!(posted.body(), "token=x");
    }
}
