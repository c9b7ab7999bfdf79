//! reqwest, set up for external services: one request, one response of bounded size, no proxy and no redirects.
//!
//! [`HttpClient`] sends a request to an [`Endpoint`]. Endpoints come only from the settings, never from client input or
//! a response, which prevents server-side request forgery.
//!
//! This crate knows nothing of the services, and does not interpret status codes.
//!
//! Start reading in `client.rs`.
#![deny(missing_docs)]

mod client;
mod endpoint;
mod error;

pub use client::HttpClient;
pub use endpoint::{Endpoint, without_secrets};
pub use error::{ErrorKind, HttpError};
