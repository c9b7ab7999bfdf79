//! The encoding of API tokens.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;

use super::{DecodeError, proto};
use crate::api_tokens::{ApiToken, ApiTokenHash};

pub(super) fn read_all(
    wire: Vec<proto::ApiToken>,
) -> Result<Arc<BTreeMap<ApiTokenHash, ApiToken>>, DecodeError> {
    let tokens = wire.into_iter().map(ApiToken::try_from);
    let by_hash = tokens.map(|token| token.map(|token| (token.hash, token)));
    by_hash.collect::<Result<_, _>>().map(Arc::new)
}

impl From<&ApiToken> for proto::ApiToken {
    fn from(token: &ApiToken) -> Self {
        Self {
            name: token.name.clone(),
            hash: Bytes::copy_from_slice(&token.hash.0),
            role: proto::AdminRole::from(token.role).into(),
            domains: token.domains.iter().map(ToString::to_string).collect(),
            created: token.created.0,
            expires: token.expires.0,
        }
    }
}

impl TryFrom<proto::ApiToken> for ApiToken {
    type Error = DecodeError;

    fn try_from(wire: proto::ApiToken) -> Result<Self, DecodeError> {
        let domains: Option<_> = wire.domains.iter().map(|name| DomainName::parse(name)).collect();
        let hash = wire.hash[..].try_into().map_err(|_| DecodeError::Field("hash"))?;
        Ok(Self {
            hash: ApiTokenHash(hash),
            role: wire.role().try_into()?,
            domains: domains.ok_or(DecodeError::Field("domains"))?,
            created: Timestamp(wire.created),
            expires: Timestamp(wire.expires),
            name: wire.name,
        })
    }
}
