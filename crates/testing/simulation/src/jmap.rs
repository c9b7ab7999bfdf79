//! JMAP clients, which race with an IMAP client for one account.

mod cache;
mod client;
mod races;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use mailstore::StoreError;
use parking_lot::Mutex;
use tokio::task::JoinSet;

pub use cache::JmapCache;
pub use client::{HttpResponse, JmapClient};
pub use races::race_an_upload;

use crate::fixture::{Fixture, PASSWORD};
use crate::history::Check;
use crate::imap::{CachingClient, CachingOptions};
use crate::pace::Pace;

const ADDRESS: &str = "jmap@example.org";
const CLIENTS: usize = 2;

/// The clients that have finished their operations.
#[derive(Clone, Default)]
pub(crate) struct JmapUsers {
    caches: Arc<Mutex<Vec<JmapCache>>>,
    imap: Arc<Mutex<Option<CachingClient>>>,
    has_raced: Arc<AtomicBool>,
}

impl JmapUsers {
    /// Creates the account, and starts its clients.
    pub(crate) async fn begin(
        &self,
        fixture: &mut Fixture,
        clients: &mut JoinSet<()>,
        (proxies, pace, operations): (&[String], &Pace, u32),
    ) -> Result<(), StoreError> {
        fixture.world.add_account(ADDRESS, PASSWORD).await?;
        for _ in 0..CLIENTS {
            let client = JmapClient::new((&fixture.world.proxies, proxies), ADDRESS, PASSWORD);
            let (mut cache, mut random) =
                (JmapCache::new(client, fixture.random.fork()), fixture.random.fork());
            let (finished, pace) = (Arc::clone(&self.caches), pace.clone());
            clients.spawn(async move {
                for _ in 0..operations {
                    pace.pause(&mut random).await;
                    Box::pin(cache.step()).await;
                }
                finished.lock().push(cache);
            });
        }
        let options = CachingOptions {
            login: format!("LOGIN {ADDRESS} \"{PASSWORD}\""),
            mailbox: "INBOX".to_owned(),
            uses_qresync: true,
            changes_messages: true,
            deafness: None,
        };
        let mut imap = CachingClient::new((&fixture.world.proxies, proxies), options, fixture.random.fork());
        let (finished, pace, mut random) = (Arc::clone(&self.imap), pace.clone(), fixture.random.fork());
        clients.spawn(async move {
            for _ in 0..operations {
                pace.pause(&mut random).await;
                imap.step().await;
            }
            *finished.lock() = Some(imap);
        });
        Ok(())
    }

    /// Lets the clients race once the faults are over. Checks that every cache becomes right by changes alone, and that IMAP has the same mail.
    pub(crate) async fn verify(&self, fixture: &Fixture, proxies: &[String]) {
        let history = &fixture.history;
        let (mut caches, imap) = (std::mem::take(&mut *self.caches.lock()), self.imap.lock().take());
        let Some(mut imap) = imap.filter(|_| caches.len() == CLIENTS) else {
            return history.lock().violation(Check::Jmap, "a client has not finished");
        };
        let mut faults = Vec::new();
        if !self.has_raced.swap(true, Ordering::Relaxed) {
            race_an_upload(&mut caches, &mut imap).await;
            let client = JmapClient::new((&fixture.world.proxies, proxies), ADDRESS, PASSWORD);
            faults = races::check_atomicity(&fixture.world, proxies, client).await;
        }
        faults.extend(imap.converge().await.err());
        let listed = imap.list_account().await;
        for cache in &mut caches {
            faults.extend(Box::pin(cache.converge()).await.err());
            faults.extend((cache.lost_states() > 0).then(|| "a state was lost".to_owned()));
            if listed.as_ref() != Some(&cache.copies()) {
                faults.push(format!("JMAP has {:?}, and IMAP {listed:?}", cache.copies()));
            }
        }
        for fault in faults {
            history.lock().violation(Check::Jmap, fault);
        }
        (*self.caches.lock(), *self.imap.lock()) = (caches, Some(imap));
    }
}
