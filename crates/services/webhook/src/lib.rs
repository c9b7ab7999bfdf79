//! Sends mail events to the operator's endpoint as [Standard Webhooks](https://www.standardwebhooks.com/).
//!
//! A [`Notice`] becomes one signed POST request. `docs/reference/webhook.schema.json` describes the payloads.
//!
//! Not here: which events exist, their queues and retries. Start reading in `receiver.rs`.

#![deny(missing_docs)]

mod notice;
mod receiver;
mod secrets;

pub use http::StatusCode;
pub use notice::{Headers, Notice};
pub use receiver::{HttpReceiver, Receiver, WebhookError};
pub use secrets::Secrets;
