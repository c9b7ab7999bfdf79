//! Declares the signature of each call once.

/// Declares a port, and a macro that passes the port's signatures to another macro.
///
/// The gRPC service and the access rules each have a table with one row for each method, in the order of the port. A row
/// names the method and its parameters; their types come from here. With `pub macro administration_calls in admin`,
/// `administration_calls!(table { ROWS })` expands to `table! { Administration [SIGNATURES] { ROWS } }`. It also imports
/// the module `admin`, which must therefore re-export the types in the signatures.
///
/// The same macro completes a test double whose methods are mostly alike. Here, each method that is not written out gets the
/// body `down!(self, Mail::METHOD(ARGUMENTS))`. Product code writes every method out, so that a search for its name finds it.
///
/// ```text
/// mailstore::mail_calls!(
///     #[others(down)]
///     impl Mail for FakeNode {
///         async fn upload(&self, caller: &Caller, size: u64) -> Result<Box<dyn BlobUpload>, StoreError> { .. }
///     }
/// );
/// ```
///
/// A port has no default methods, because an implementation that forgot one would still compile.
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
            (#[others($body:ident)] impl $port for $implementor:ident $written:tt) => {
                const _: () = {
                    use $crate::ports::$module::*;
                    $crate::complete_port! {
                        ($port $implementor $body) [$($name($($($parameters)+)?) -> $result;)+] $written
                    }
                };
            };
        }
    };
}

pub(super) use port;

/// Implements a port from its signatures and the methods that are written out; see `port!`.
#[doc(hidden)]
#[macro_export]
macro_rules! complete_port {
    // Moves the next signature to the derived ones, unless its method is written out.
    (@sort $head:tt [$name:ident $parameters:tt -> $result:ty; $($rest:tt)*] [$($derived:tt)*] $written:tt) => {
        if_written! {
            $name
            { @sort $head [$($rest)*] [$($derived)*] $written }
            { @sort $head [$($rest)*] [$($derived)* $name $parameters -> $result;] $written }
        }
    };
    (
        @sort ($port:ident $implementor:ident $body:ident) []
        [$($name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty;)*]
        { $($written:tt)* }
    ) => {
        #[async_trait::async_trait]
        impl $port for $implementor {
            $($written)*
            $(async fn $name(&self, $($argument: $type),*) -> Result<$result, $crate::StoreError> {
                $body!(self, $port::$name($($argument),*))
            })*
        }
    };
    ($head:tt $signatures:tt { $($(#$attribute:tt)* async fn $name:ident $parameters:tt -> $result:ty { $($code:tt)* })* }) => {
        // A macro can compare two identifiers only by defining another macro that matches one of them.
        macro_rules! if_written {
            $(($name $then:tt $otherwise:tt) => { $crate::complete_port! $then };)*
            ($other:ident $then:tt $otherwise:tt) => { $crate::complete_port! $otherwise };
        }
        $crate::complete_port! {
            @sort $head $signatures [] { $($(#$attribute)* async fn $name $parameters -> $result { $($code)* })* }
        }
    };
}
