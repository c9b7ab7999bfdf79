//! A replaceable set of services, so that a process can serve some while starting and the rest once ready.

use std::sync::Arc;

use mailstore::StoreError;
use tokio::sync::watch;
use tonic::body::Body;
use tonic::service::Routes;
use tower::{ServiceExt, service_fn};

use super::Services;
use crate::status::{reads_details, status, without_details};

/// The services that a process currently serves. Connections survive a replacement: their next call sees the new
/// services.
#[derive(Clone)]
pub struct ReplaceableServices {
    current: Arc<watch::Sender<axum::Router>>,
}

impl Default for ReplaceableServices {
    fn default() -> Self {
        let nothing = Services::starting().routes.into_axum_router();
        Self { current: Arc::new(watch::Sender::new(nothing)) }
    }
}

impl ReplaceableServices {
    /// Replaces the current services.
    pub fn replace(&self, services: Services) {
        drop(self.current.send_replace(services.routes.into_axum_router()));
    }

    /// Returns services that route each call to the set that is current at that time.
    #[must_use]
    pub fn services(&self) -> Services {
        let current = Arc::clone(&self.current);
        let router = axum::Router::new().fallback_service(service_fn(move |request| {
            let router = current.borrow().clone();
            router.oneshot(request)
        }));
        Services { routes: Routes::from(router), shared: crate::call::SharedRoutes::default() }
    }
}

impl Services {
    /// Returns the services of a starting process, which fail unknown calls as unavailable rather than unimplemented.
    #[must_use]
    pub fn starting() -> Self {
        let router = axum::Router::new().fallback(unavailable);
        Self { routes: Routes::from(router), shared: crate::call::SharedRoutes::default() }
    }
}

async fn unavailable(request: http::HeaderMap) -> http::Response<Body> {
    // Encoded so that the client knows that the call had no effect.
    let starting = status(&StoreError::unavailable("the process is starting"));
    if reads_details(&request) { starting.into_http() } else { without_details(starting).into_http() }
}
