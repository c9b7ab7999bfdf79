//! Protobuf conversions for login rules and app passwords.

use mailstore::account::Credentials;
use mailstore::error::DecodeError;
use mailstore::login::{AppPassword, LoginRules, ProtocolSwitch, Protocols};
use mailstore::ports::AccountSelector;
use proto_convert::{decode, encode};

use crate::generated::admin as proto;
use crate::wire::Wire;

/// `None` means all protocols, including those added by later versions.
impl Wire<Option<proto::Protocols>> for Protocols {
    fn to_wire(&self) -> Option<proto::Protocols> {
        let names = || self.names().map(str::to_owned).collect();
        (*self != Self::ALL).then(|| proto::Protocols { names: names() })
    }

    fn from_wire(wire: Option<proto::Protocols>) -> Result<Self, DecodeError> {
        let Some(wire) = wire else {
            return Ok(Self::ALL);
        };
        Self::named(wire.names.iter().map(String::as_str)).ok_or(DecodeError::Invalid("protocols"))
    }
}

impl Wire<proto::LoginRules> for LoginRules {
    fn to_wire(&self) -> proto::LoginRules {
        proto::LoginRules {
            protocols: self.protocols.to_wire(),
            networks: self.networks.iter().map(ToString::to_string).collect(),
        }
    }

    fn from_wire(wire: proto::LoginRules) -> Result<Self, DecodeError> {
        let networks = wire.networks.iter();
        let networks = networks.map(|network| network.parse().map_err(|_| DecodeError::Invalid("network")));
        Ok(Self {
            networks: networks.collect::<Result<_, _>>()?,
            protocols: Wire::from_wire(wire.protocols)?,
        })
    }
}

/// Credentials are not sent.
impl Wire<proto::AppPassword> for AppPassword {
    fn to_wire(&self) -> proto::AppPassword {
        let Self { number, name, protocols, credentials: _, created, used } = self;
        encode!(AppPassword { number, name, protocols, created, used })
    }

    fn from_wire(wire: proto::AppPassword) -> Result<Self, DecodeError> {
        decode!(wire => AppPassword { number, name, protocols, created, used });
        let credentials = Credentials::default();
        Ok(Self { number, name, protocols, credentials, created, used })
    }
}

impl Wire<proto::AccountSwitchProtocolsRequest> for (AccountSelector, ProtocolSwitch) {
    fn to_wire(&self) -> proto::AccountSwitchProtocolsRequest {
        let [on, off] =
            [self.1.on, self.1.off].map(|protocols| protocols.names().map(str::to_owned).collect());
        proto::AccountSwitchProtocolsRequest { account: self.0.to_wire(), on, off }
    }

    fn from_wire(wire: proto::AccountSwitchProtocolsRequest) -> Result<Self, DecodeError> {
        let [on, off] =
            [wire.on, wire.off].map(|names| Protocols::from_wire(Some(proto::Protocols { names })));
        Ok((Wire::from_wire(wire.account)?, ProtocolSwitch { on: on?, off: off? }))
    }
}
