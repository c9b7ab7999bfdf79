//! Shared test helpers, including a scripted source.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use mailstore::subaddress::Delimiters;
use parking_lot::Mutex;
use sasl::{IdSearch, IdentityQuery, Secret};

use crate::client::SourceLimits;
use crate::entry::{Entry, StoredPassword};
use crate::error::IdentityError;
use crate::source::{Absence, IdAnswer, Source};

/// `Hello world!`, from the specification of sha-crypt.
pub(crate) const HASH: &str = "$5$rounds=10000$saltstringsaltst$3xv.VbSHBb41AL9AvLeujZkZRBAwqFMz2.opqey6IcA";

pub(crate) fn imap(name: &str) -> IdentityQuery {
    IdentityQuery {
        name: Address::prepared(name).expect("a name"),
        protocol: "imap",
        secure: true,
        bypasses_cache: false,
    }
}

pub(crate) fn entry(address: &str) -> Entry {
    Entry::new(address.to_owned(), StoredPassword::BindDn("here".to_owned()), Vec::new())
}

pub(crate) fn options() -> SourceLimits {
    SourceLimits {
        timeout: Duration::from_secs(5),
        pending_lookups_max: 2,
        mail_ttl: Duration::from_secs(60),
        outage_ttl: Duration::from_secs(3600),
        cache_entries_max: std::num::NonZeroUsize::new(100).expect("not zero"),
        delimiters: Delimiters::default(),
    }
}

/// How a scripted source responds to a request.
pub(crate) enum Act {
    /// Returns an entry with this address.
    Know(&'static str),
    /// Returns no user.
    Unknown,
    /// Returns an error.
    Fail,
    /// Never responds.
    Hang,
    /// Panics, like a client library on a malformed response.
    Panic,
}

/// Performs the scripted actions in order, then returns no user. The valid password is `right`.
#[derive(Clone, Default)]
pub(crate) struct Script {
    acts: Arc<Mutex<VecDeque<Act>>>,
    lookups: Arc<Mutex<usize>>,
}

impl Script {
    pub(crate) fn then(&self, act: Act) -> &Self {
        self.acts.lock().push_back(act);
        self
    }

    /// Returns the number of lookups.
    pub(crate) fn lookups(&self) -> usize {
        *self.lookups.lock()
    }

    async fn act(&self) -> Result<Option<Entry>, IdentityError> {
        let act = self.acts.lock().pop_front();
        match act {
            Some(Act::Know(address)) => Ok(Some(entry(address))),
            Some(Act::Unknown) | None => Ok(None),
            Some(Act::Fail) => Err(IdentityError::Malformed),
            Some(Act::Hang) => std::future::pending().await,
            Some(Act::Panic) => panic!("simulated panic in a client library"),
        }
    }
}

#[async_trait]
impl Source for Script {
    async fn find(&self, _: &IdentityQuery) -> Result<Option<Entry>, IdentityError> {
        *self.lookups.lock() += 1;
        self.act().await
    }

    fn find_by_id<'a>(
        &'a self,
        _: &'a SourceId,
        _: &'a Address,
    ) -> Option<BoxFuture<'a, Result<IdAnswer, IdentityError>>> {
        Some(Box::pin(async move {
            *self.lookups.lock() += 1;
            Ok(self.act().await?.map_or(IdSearch::Absent, |entry| IdSearch::Found(Arc::new(entry))).into())
        }))
    }

    fn recheck_absence<'a>(
        &'a self,
        _: &'a IdentityQuery,
        _: &'a SourceId,
        _: Option<&'a Entry>,
    ) -> Option<BoxFuture<'a, Result<Absence, IdentityError>>> {
        Some(Box::pin(async move {
            *self.lookups.lock() += 1;
            Ok(if self.act().await?.is_some() { Absence::Doubtful } else { Absence::Lasts(None) })
        }))
    }

    async fn check(&self, _: &str, password: &Secret<String>) -> Result<bool, IdentityError> {
        self.act().await?;
        Ok(password.expose() == "right")
    }
}
