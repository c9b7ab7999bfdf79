//! The tables that implement `Wire`. The crate's documentation describes their fields and shapes.

/// Implements `Wire` for each `Type => Message { fields };`.
///
/// The fields are those of the struct `Type`, unless `Type [shape] => ..` binds others.
///
/// ```text
/// messages! {
///     Quota => Quota { limits as Required, mailboxes };
///     (MailboxId, MailboxName) [(id, name)] => SavedMailboxId { id, name };
/// }
/// ```
#[macro_export]
macro_rules! messages {
    ($($type:ty $([$($shape:tt)+])? => $message:ident $fields:tt;)+) => {$(
        impl Wire<proto::$message> for $type {
            fn to_wire(&self) -> proto::$message {
                let $crate::shape!([Self] [$($($shape)+)?] $message $fields) = self;
                $crate::encode!($message $fields)
            }

            fn from_wire(wire: proto::$message) -> Result<Self, $crate::DecodeError> {
                $crate::decode!(wire => $message $fields);
                Ok($crate::shape!([Self] [$($($shape)+)?] $message $fields))
            }
        }
    )+};
}

/// Implements `Wire` for each `Type => module::Oneof, "name in errors" { rows };`.
///
/// The type converts to the `oneof`, and to the `Option` in which a message holds it. An absent `oneof` is
/// [`Unknown`](crate::DecodeError::Unknown), because prost drops a case that it does not know. With `in Message.field`, the type
/// also converts to that message, which has no other field.
///
/// ```text
/// oneofs! {
///     Command => command::Kind in Command.kind, "command" {
///         Purge => Purge,                            // The case holds its default, which is ignored when it is read.
///         Begin => Begin = true,                     // The case holds a constant, which is ignored too.
///         Delete { name } => Delete(name),           // The case holds one value.
///         Edit(edits) => Edit(edits as Boxed),
///         Rename => Rename(Renaming { from, to }),   // The case holds a message with the variant's fields.
///         Rows(Rows::Install(piece)) => Install(piece),
///     };
/// }
/// ```
///
/// Match arms for the variants that fit no row follow the rows, as `to_wire { arms } from_wire { arms }`. They are tried first.
#[macro_export]
macro_rules! oneofs {
    (@write) => { Default::default() };
    (@write = $constant:expr) => { $constant };
    (@write $($payload:tt)+) => { $crate::encode!($($payload)+) };
    (@read $wire:ident) => { let _ = $wire; };
    (@read $wire:ident $($payload:tt)+) => { $crate::decode!($wire => $($payload)+); };
    (@one $type:ty, $oneof:ty, $what:literal {$(
        $variant:ident $(($($tuple:tt)*))? $({$($named:tt)*})? => $case:ident $(($($payload:tt)+))? $(= $constant:expr)?
    ),* $(,)?} [$($to_wire:tt)*] [$($from_wire:tt)*]) => {
        impl Wire<$oneof> for $type {
            fn to_wire(&self) -> $oneof {
                type Oneof = $oneof;
                match self {
                    $($to_wire)*
                    $($crate::variant!($variant [$(($($tuple)*))? $({$($named)*})?] $($($payload)+)?) => {
                        Oneof::$case($crate::oneofs!(@write $($($payload)+)? $(= $constant)?))
                    })*
                }
            }

            fn from_wire(wire: $oneof) -> Result<Self, $crate::DecodeError> {
                type Oneof = $oneof;
                Ok(match wire {
                    $($from_wire)*
                    $(Oneof::$case(wire) => {
                        $crate::oneofs!(@read wire $($($payload)+)?);
                        $crate::variant!($variant [$(($($tuple)*))? $({$($named)*})?] $($($payload)+)?)
                    })*
                })
            }
        }

        $crate::scalars! {
            $type => Option<$oneof>, |value| Some(Wire::<$oneof>::to_wire(value)),
                |wire| Wire::<$oneof>::from_wire(wire.ok_or($crate::DecodeError::Unknown($what))?);
        }
    };
    (@message $type:ty) => {};
    (@message $type:ty, $message:ident.$field:ident) => {
        $crate::messages! { $type [$field] => $message { $field }; }
    };
    ($(
        $type:ty => $module:ident::$oneof:ident $(in $message:ident.$field:ident)?, $what:literal $rows:tt
        $(to_wire {$($to_wire:tt)*})? $(from_wire {$($from_wire:tt)*})?;
    )+) => {$(
        $crate::oneofs!(@one $type, proto::$module::$oneof, $what $rows [$($($to_wire)*)?] [$($($from_wire)*)?]);
        $crate::oneofs!(@message $type $(, $message.$field)?);
    )+};
}

/// Implements `Wire<i32>` for each `Type => Enum, "name in errors" { rows };`.
///
/// `Unspecified` and numbers that this version does not know are [`Unknown`](crate::DecodeError::Unknown). A table without a
/// name refuses nothing: it has a row for the enum's zero value, which also stands for unknown numbers.
///
/// ```text
/// enums! {
///     Rejection => Rejection, "rejection" { OverQuota, QueueFull => OutboxFull, Name(NameError::Empty) => NameEmpty };
/// }
/// ```
#[macro_export]
macro_rules! enums {
    (@value $enum:ident $variant:ident) => { proto::$enum::$variant };
    (@value $enum:ident $variant:ident $value:ident) => { proto::$enum::$value };
    ($(
        $type:ty => $enum:ident $(, $what:literal)? { $($variant:ident $(($($inner:tt)+))? $(=> $value:ident)?),+ $(,)? };
    )+) => {$(
        impl Wire<i32> for $type {
            fn to_wire(&self) -> i32 {
                i32::from(match self {
                    $(Self::$variant $(($($inner)+))? => $crate::enums!(@value $enum $variant $($value)?),)+
                })
            }

            fn from_wire(number: i32) -> Result<Self, $crate::DecodeError> {
                match proto::$enum::try_from(number).unwrap_or_default() {
                    $(proto::$enum::Unspecified => Err($crate::DecodeError::Unknown($what)),)?
                    $($crate::enums!(@value $enum $variant $($value)?) => Ok(Self::$variant $(($($inner)+))?),)+
                }
            }
        }
    )+};
}

/// Implements `Wire` for each `Type, .. => Wire, |value| encode, |wire| decode;`.
///
/// `value` is a reference, and `decode` is a `Result`.
#[macro_export]
macro_rules! scalars {
    ($($($type:ty),+ => $wire:ty, |$value:pat_param| $encode:expr, |$read:pat_param| $decode:expr;)+) => {$($(
        impl Wire<$wire> for $type {
            fn to_wire(&self) -> $wire {
                let $value = self;
                $encode
            }

            fn from_wire($read: $wire) -> Result<Self, $crate::DecodeError> {
                $decode
            }
        }
    )+)+};
}

/// Builds `Message { fields }` from the variables that the fields name, or converts one variable. The variables are references.
#[macro_export]
macro_rules! encode {
    ($message:ident {
        $($name:ident $(=> $field:ident)? $(as $format:ty)?),* $(,)? $(; $($ignored:ident: $written:expr),+ $(,)?)?
    }) => {{
        $($(let $ignored = $written;)+)?
        $(let $name = $crate::encode!($name $(as $format)?);)*
        proto::$message { $($($field:)? $name,)* $($($ignored,)+)? }
    }};
    ($name:ident as $format:ty) => {
        <$format as $crate::Format<_, _>>::encode($name)
    };
    ($name:ident) => {
        Wire::to_wire($name)
    };
}

/// The inverse of [`encode!`]: `decode!(wire => ..)` binds the variables, or returns the error with `?`.
#[macro_export]
macro_rules! decode {
    ($wire:ident => $message:ident {
        $($name:ident $(=> $field:ident)? $(as $format:ty)?),* $(,)? $(; $($ignored:ident: $written:expr),+ $(,)?)?
    }) => {
        let proto::$message { $($($field:)? $name,)* $($($ignored: _,)+)? } = $wire;
        $($crate::decode!($name => $name $(as $format)?);)*
    };
    ($wire:ident => $name:ident as $format:ty) => {
        let $name = <$format as $crate::Format<_, _>>::decode($wire, stringify!($name))?;
    };
    ($wire:ident => $name:ident) => {
        let $name = Wire::from_wire($wire)?;
    };
}

/// Expands to the given shape or, if there is none, to the struct or variant `path` with the message's fields.
#[doc(hidden)]
#[macro_export]
macro_rules! shape {
    ([$($path:tt)+] [] $message:ident { $($name:ident $(=> $field:ident)? $(as $format:ty)?),* $(,)? $(; $($ignored:tt)+)? }) => {
        $($path)+ { $($name),* }
    };
    ($path:tt [$($shape:tt)+] $message:ident $fields:tt) => {
        $($shape)+
    };
}

/// Expands to the shape of a row of [`oneofs!`].
#[doc(hidden)]
#[macro_export]
macro_rules! variant {
    ($variant:ident [] $message:ident $fields:tt) => {
        $crate::shape!([Self::$variant] [] $message $fields)
    };
    ($variant:ident [$($bound:tt)?] $($payload:tt)*) => {
        Self::$variant $($bound)?
    };
}
