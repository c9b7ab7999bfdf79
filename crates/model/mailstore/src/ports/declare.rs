//! Declares the signature of each administrative call once.

/// Declares a port, and a macro that passes the port's signatures to another macro.
///
/// The gRPC service and the access rules each have a table with one row for each method, in the order of the port. A row
/// names the method and its parameters; their types come from here. With `pub macro administration_calls in admin`,
/// `administration_calls!(table { ROWS })` expands to `table! { Administration [SIGNATURES] { ROWS } }`. It also imports
/// the module `admin`, which must therefore re-export the types in the signatures.
macro_rules! port {
    (
        pub macro $calls:ident in $module:ident;

        $(#[$documentation:meta])*
        pub trait $port:ident: $first:ident $(+ $other:ident)* {
            $(
                $(#[$method_documentation:meta])*
                async fn $name:ident(&self $(, $($parameters:tt)+)?) -> Result<$result:ty, StoreError>;
            )+
        }
    ) => {
        $(#[$documentation])*
        #[async_trait::async_trait]
        pub trait $port: $first $(+ $other)* {
            $(
                $(#[$method_documentation])*
                async fn $name(&self $(, $($parameters)+)?) -> Result<$result, StoreError>;
            )+
        }

        #[doc = concat!("Passes the signatures of `", stringify!($port), "` and a table with a row for each to a macro.")]
        #[macro_export]
        macro_rules! $calls {
            ($table:ident $rows:tt) => {
                use $crate::ports::$module::*;
                $table! { $port [$(($($($parameters)+)?) -> $result;)+] $rows }
            };
        }
    };
}

pub(super) use port;
