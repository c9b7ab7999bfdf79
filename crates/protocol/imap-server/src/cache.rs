//! State shared by the sessions of one process: mailbox views and watches.

pub(crate) mod account_hub;
pub(crate) mod account_view;
pub(crate) mod annotations;
pub(crate) mod change_requests;
pub(crate) mod last_listed;
pub(crate) mod recent;
pub(crate) mod snapshot;
pub(crate) mod view_cache;
pub(crate) mod watch_hub;
