//! Protobuf conversions for accounts that are served by a legacy backend.

use mailstore::backend::{BackendAssignment, BackendChange, BackendState};
use proto_convert::{messages, oneofs};

use crate::generated::admin as proto;
use crate::wire::{Millis, Wire};

messages! {
    BackendAssignment => Home { server, state, cut_over_at => taken_over };
}

oneofs! {
    BackendState => home::State, "backend state" { Passthrough => There, Frozen { until } => HeldUntil(until), Local => Here };
    BackendChange => account_change_home_request::Change, "change" {
        Proxy(server) => Forward(server),
        Freeze(time) => HoldMillis(time as Millis),
        CutOver => TakeOver,
        RollBack => GiveBack,
        RecordImport { is_complete } => ImportComplete(is_complete),
    };
}
