use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use crate::{DecodeError, declare_wire, enums, formats, messages, oneofs, scalars};

/// Types in the form that prost generates.
mod proto {
    #[derive(Clone, PartialEq, Debug)]
    pub struct Lease {
        pub holder: Option<Holder>,
        pub left_seconds: Option<u64>,
        pub supported: bool,
    }

    #[derive(Clone, PartialEq, Debug)]
    pub struct Holder {
        pub id: u64,
        pub role: i32,
    }

    #[derive(Clone, PartialEq, Debug)]
    pub struct Command {
        pub kind: Option<command::Kind>,
    }

    pub mod command {
        #[derive(Clone, PartialEq, Debug)]
        pub enum Kind {
            Stop(()),
            Begin(bool),
            Grant(super::Lease),
            Appoint(super::Holder),
            Wait(u64),
        }
    }

    #[derive(Default)]
    pub enum Role {
        #[default]
        Unspecified,
        Leader,
        Follower,
    }

    impl From<Role> for i32 {
        fn from(role: Role) -> Self {
            role as Self
        }
    }

    impl TryFrom<i32> for Role {
        type Error = ();

        fn try_from(number: i32) -> Result<Self, ()> {
            [Self::Unspecified, Self::Leader, Self::Follower]
                .into_iter()
                .nth(number.try_into().or(Err(()))?)
                .ok_or(())
        }
    }
}

use proto::command::Kind;

#[derive(Clone, PartialEq, Debug)]
struct Lease {
    holder: (u64, Role),
    left: Option<Duration>,
}

#[derive(Clone, PartialEq, Debug)]
enum Role {
    Leader,
    Voter,
}

#[derive(PartialEq, Debug)]
enum Command {
    Stop,
    Begin,
    Grant(Box<Lease>),
    Appoint { id: u64, role: Role },
    Wait(u64),
    Yield,
}

declare_wire!(pub(crate));

scalars! {
    u64 => u64, |number| *number, |wire| Ok(wire);
}

formats! {
    Seconds: Duration => u64, |duration| duration.as_secs(), |seconds| Ok(Duration::from_secs(seconds));
}

enums! {
    Role => Role, "role" { Leader, Voter => Follower };
    Option<bool> => Role { None => Unspecified, Some(true) => Leader, Some(false) => Follower };
}

messages! {
    Lease => Lease { holder as Required, left => left_seconds as Option<Seconds>; supported: true };
    (u64, Role) [(id, role)] => Holder { id, role };
}

oneofs! {
    Command => command::Kind in Command.kind, "command" {
        Stop => Stop,
        Begin => Begin = true,
        Grant(lease) => Grant(lease as Boxed),
        Appoint => Appoint(Holder { id, role }),
        Wait(ticks) => Wait(ticks),
    }
    to_wire { Self::Yield => Kind::Wait(0), }
    from_wire { Kind::Wait(0) => Self::Yield, };
}

const HOLDER: proto::Holder = proto::Holder { id: 7, role: 2 };
const LEASE: proto::Lease = proto::Lease { holder: Some(HOLDER), left_seconds: Some(60), supported: true };

fn lease() -> Lease {
    Lease { holder: (7, Role::Voter), left: Some(Duration::from_mins(1)) }
}

#[track_caller]
fn check<T: Wire<P> + PartialEq + Debug, P: PartialEq + Debug>(value: T, wire: P) {
    assert_eq!(value.to_wire(), wire);
    assert_eq!(T::from_wire(wire), Ok(value));
}

#[test]
fn message_converts_in_both_directions() {
    check(lease(), LEASE);
    check(BTreeMap::from([(7, Role::Voter)]), vec![HOLDER]);
}

#[test]
fn constant_field_is_ignored_when_read() {
    assert_eq!(Lease::from_wire(proto::Lease { supported: false, ..LEASE }), Ok(lease()));
    assert_eq!(Command::from_wire(Kind::Begin(false)), Ok(Command::Begin));
}

#[test]
fn absent_required_field_is_named() {
    assert_eq!(Lease::from_wire(proto::Lease { holder: None, ..LEASE }), Err(DecodeError::Missing("holder")));
}

#[test]
fn each_form_of_a_case_converts_in_both_directions() {
    for (command, kind) in [
        (Command::Stop, Kind::Stop(())),
        (Command::Begin, Kind::Begin(true)),
        (Command::Grant(Box::new(lease())), Kind::Grant(LEASE)),
        (Command::Appoint { id: 7, role: Role::Voter }, Kind::Appoint(HOLDER)),
        (Command::Wait(3), Kind::Wait(3)),
        (Command::Yield, Kind::Wait(0)),
    ] {
        check(command, proto::Command { kind: Some(kind) });
    }
}

#[test]
fn absent_oneof_is_unknown() {
    assert_eq!(Command::from_wire(proto::Command { kind: None }), Err(DecodeError::Unknown("command")));
}

#[test]
fn unknown_number_is_refused_unless_the_zero_value_has_a_row() {
    check(Role::Leader, 1);
    for number in [0, 3, -1] {
        assert_eq!(Role::from_wire(number), Err(DecodeError::Unknown("role")));
        assert_eq!(Option::<bool>::from_wire(number), Ok(None));
    }
}
