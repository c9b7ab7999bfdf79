//! Declares each call of a port once, for both its client and its server.

use futures::future::{self, BoxFuture};
use futures::{StreamExt, TryStreamExt};
use mailstore::StoreError;
use mailstore::ports::BoxStream;

use super::Streamed;
use crate::status::{decoded, status, store_error};
use crate::wire::{Plain, Wire};

/// Implements a port for its gRPC client, and defines the function that serves an implementation of the port.
///
/// ```text
/// calls! {
///     impl NodeTenants for NodeClient, served by routes;
///
///     fn domain(name: &DomainName) -> DomainLookup
///         = node_admin::DOMAIN(DomainRequest { name }) for Lookup via requests;
/// }
/// ```
///
/// | Part of a row | Meaning |
/// |---|---|
/// | signature | The port's method, without `&self` and `Result` |
/// | `[names]` | Optional, after the parameters: the names by which the request refers to them |
/// | `-> T as Format` | Optional: the [`ResponseFormat`] of a streamed result |
/// | `service::METHOD(..)` | The method, and its request: [fields](proto_convert), or one value for the whole message |
/// | `for Lookup` | The [`Access`](crate::transport::Access) rule that the server enforces |
/// | `via requests` | The client's [`Channel`](super::Channel) field, which determines the connection and the limits |
///
/// With `served by routes from PerActor`, the server makes a port for each caller.
///
/// Methods that do not fit a row follow in a `client { .. }` block, and are served with
/// [`Service::route`](super::Service::route).
macro_rules! calls {
    (
        impl $port:ident for $client:ident, served by $routes:ident $(from $source:ident)?;
        $(
            fn $name:ident($($parameters:tt)*) $([$($alias:ident)*])? -> $result:ty $(as $format:ty)?
                = $service:ident::$method:ident($($request:tt)+) for $access:ident via $channel:ident;
        )+
        $(client { $($methods:tt)+ })?
    ) => {
        #[async_trait::async_trait]
        impl $port for $client {
            $(async fn $name(&self, $($parameters)*) -> Result<$result, mailstore::StoreError> {
                use $crate::{call::ResponseFormat, wire::OrPlain};
                $crate::call::own!($($parameters)*);
                $crate::call::rebind!([$($($alias)*)?] from $($parameters)*);
                let request = $crate::call::request!($($request)+);
                let response = self.$channel.call(proto::$service::$method, request).await?;
                <OrPlain<$($format)?> as ResponseFormat<$result, _>>::receive(response).await
            })+
            $($($methods)+)?
        }

        pub(super) fn $routes(services: &mut $crate::Services, port: $crate::call::source!($port $($source)?)) {
            use $crate::{call::ResponseFormat, wire::OrPlain};
            $crate::call::PortSource::serve(port, services)$(.route(
                proto::$service::$method,
                $crate::transport::Access::$access,
                |port, _context, request| async move {
                    $crate::call::request!(request => $($request)+);
                    $crate::call::rebind!([$($($alias)*)?] into $($parameters)*);
                    let result = $crate::call::invoke!(port.$name(), _context; $($parameters)*).await?;
                    Ok(<OrPlain<$($format)?> as ResponseFormat<$result, _>>::respond(result))
                },
            ))+;
        }
    };
}

/// Like [`calls!`] for an administration port, which supplies the signatures. The rows are in the port's order.
///
/// ```text
/// mailstore::tenant_calls!(admin_service {
///     via calls;
///
///     domain_list() as Collected = admin::DOMAIN_LIST(DomainListRequest {});
///     domain_show(name) = admin::DOMAIN_SHOW(DomainRequest { name });
/// });
/// ```
macro_rules! admin_service {
    ($port:ident [$($parameters:tt -> $result:ty;)+] {
        via $channel:ident;
        $($name:ident($($alias:ident),*) $(as $format:ty)? = $service:ident::$method:ident $request:tt;)+
    }) => {
        use $crate::AdminClient;
        $crate::call::calls! {
            impl $port for AdminClient, served by routes from PerActor;
            $(fn $name $parameters [$($alias)*] -> $result $(as $format)? = $service::$method $request for Admin via $channel;)+
        }
    };
}

/// Builds a request from the variables that a row names. With `wire =>`, binds them instead, or returns the error with `?`.
macro_rules! request {
    ($wire:ident => $message:ident $fields:tt) => { proto_convert::decode!($wire => $message $fields); };
    ($wire:ident => $value:tt) => { let $value = Wire::from_wire($wire)?; };
    ($message:ident { $($name:ident $(=> $field:ident)? $(as $format:ty)?),* $(,)? }) => {{
        $(let $name = &$name;)*
        proto_convert::encode!($message { $($name $(=> $field)? $(as $format)?),* })
    }};
    ($value:tt) => { Wire::to_wire(&$value) };
}

/// Moves values between the parameters and their other names, if a row has any.
macro_rules! rebind {
    ([] $($unused:tt)*) => {};
    ([$($alias:ident)+] from $($name:ident: $type:ty),+) => { $(let $alias = $name;)+ };
    ([$($alias:ident)+] into $($name:ident: $type:ty),+) => { $(let $name = $alias;)+ };
}

/// The type that supplies the server with a port.
macro_rules! source {
    ($port:ident) => { std::sync::Arc<dyn $port> };
    ($port:ident $source:ident) => { $crate::$source<dyn $port> };
}

/// Client side: replaces each borrowed parameter with the owned value that is sent.
macro_rules! own {
    () => {};
    ($name:ident: &Caller $(, $($rest:tt)*)?) => {
        let $name = $crate::node::Claim::of($name);
        $crate::call::own!($($($rest)*)?);
    };
    ($name:ident: &$type:ty $(, $($rest:tt)*)?) => {
        let $name = <$type>::clone($name);
        $crate::call::own!($($($rest)*)?);
    };
    ($name:ident: Option<&$type:ty> $(, $($rest:tt)*)?) => {
        let $name = $name.map(<$type>::to_owned);
        $crate::call::own!($($($rest)*)?);
    };
    ($name:ident: $type:ty $(, $($rest:tt)*)?) => {
        $crate::call::own!($($($rest)*)?);
    };
}

/// Server side: calls the port with the received values, borrowed as its parameters require.
macro_rules! invoke {
    ($port:ident.$method:ident($($done:tt)*), $context:ident;) => {
        $port.$method($($done)*)
    };
    ($port:ident.$method:ident($($done:tt)*), $context:ident; $name:ident: &Caller $(, $($rest:tt)*)?) => {
        $crate::call::invoke!($port.$method($($done)* &$context.caller($name),), $context; $($($rest)*)?)
    };
    ($port:ident.$method:ident($($done:tt)*), $context:ident; $name:ident: &$type:ty $(, $($rest:tt)*)?) => {
        $crate::call::invoke!($port.$method($($done)* &$name,), $context; $($($rest)*)?)
    };
    ($port:ident.$method:ident($($done:tt)*), $context:ident; $name:ident: Option<&str> $(, $($rest:tt)*)?) => {
        $crate::call::invoke!($port.$method($($done)* Option::<String>::as_deref(&$name),), $context; $($($rest)*)?)
    };
    ($port:ident.$method:ident($($done:tt)*), $context:ident; $name:ident: Option<&$type:ty> $(, $($rest:tt)*)?) => {
        $crate::call::invoke!($port.$method($($done)* Option::as_ref(&$name),), $context; $($($rest)*)?)
    };
    ($port:ident.$method:ident($($done:tt)*), $context:ident; $name:ident: $type:ty $(, $($rest:tt)*)?) => {
        $crate::call::invoke!($port.$method($($done)* $name,), $context; $($($rest)*)?)
    };
}

pub(crate) use {admin_service, calls, invoke, own, rebind, request, source};

/// How a port's result `T` travels as the response `A`. [`Plain`] is a single message.
pub(crate) trait ResponseFormat<T, A> {
    fn respond(result: T) -> A;

    fn receive(response: A) -> BoxFuture<'static, Result<T, StoreError>>;
}

impl<T: Wire<A> + Send + 'static, A> ResponseFormat<T, A> for Plain {
    fn respond(result: T) -> A {
        result.to_wire()
    }

    fn receive(response: A) -> BoxFuture<'static, Result<T, StoreError>> {
        Box::pin(future::ready(decoded(response)))
    }
}

/// A stream, sent as one message for each item.
pub(crate) struct Items;

impl Items {
    pub(crate) fn encode<T, M>(items: BoxStream<Result<T, StoreError>>) -> Streamed<M>
    where
        T: Wire<M> + 'static,
        M: Send + 'static,
    {
        Streamed::new(items.map(|item| item.map(|item| item.to_wire()).map_err(|error| status(&error))))
    }

    pub(crate) fn decode<T: Wire<M>, M: 'static>(messages: Streamed<M>) -> BoxStream<Result<T, StoreError>> {
        let items = messages.map(|message| decoded(message.map_err(|status| store_error(&status))?));
        items.boxed()
    }
}

impl<T, M> ResponseFormat<BoxStream<Result<T, StoreError>>, Streamed<M>> for Items
where
    T: Wire<M> + 'static,
    M: Send + 'static,
{
    fn respond(items: BoxStream<Result<T, StoreError>>) -> Streamed<M> {
        Self::encode(items)
    }

    fn receive(
        messages: Streamed<M>,
    ) -> BoxFuture<'static, Result<BoxStream<Result<T, StoreError>>, StoreError>> {
        Box::pin(future::ok(Self::decode(messages)))
    }
}

/// A list of unbounded length, sent as one message for each item.
pub(crate) struct Collected;

impl<T: Wire<M> + Send + 'static, M: Send + 'static> ResponseFormat<Vec<T>, Streamed<M>> for Collected {
    fn respond(items: Vec<T>) -> Streamed<M> {
        Streamed::of(futures::stream::iter(items).map(|item| item.to_wire()))
    }

    fn receive(messages: Streamed<M>) -> BoxFuture<'static, Result<Vec<T>, StoreError>> {
        Box::pin(Items::decode::<T, M>(messages).try_collect())
    }
}
