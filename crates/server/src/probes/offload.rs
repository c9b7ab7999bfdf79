//! Tests the bucket of offloaded mail.

use host::exit::{Exit, Failure};
use mailstore::ClusterId;
use packs::ObjectBucket;
use settings::Role;
use storage_node::{OffloadError, probe_bucket};

use super::{Probed, Probes};
use crate::options;

impl Probes {
    pub(super) async fn offload(&self) -> Probed {
        let settings = &self.settings;
        let known = self.known.get();
        let Some(location) = &self.offload else {
            let known = if settings.server.roles.contains(&Role::Storage) { known.as_deref() } else { None };
            return options::offload::check_configured(settings, known).map(|()| Vec::new());
        };
        let line = |text: &dyn std::fmt::Display| format!("offload destination {location}: {text}");
        let cluster = known.as_ref().map_or(ClusterId([0; 16]), |known| known.cluster);
        let claim = known.as_ref().map(|known| known.bucket_claim.clone()).unwrap_or_default();
        let bucket = ObjectBucket::new(location.clone(), move || Some(cluster));
        let joins =
            known.is_none() && !(settings.cluster.nodes.is_empty() && settings.cluster.seeds.is_empty());
        let mut findings = vec![line(&"write, read, list and delete work")];
        match probe_bucket(&bucket, &claim, u64::from_le_bytes(host::random())).await {
            Ok(()) => {}
            Err(OffloadError::Foreign(other)) if joins => {
                findings.push(line(&format_args!(
                    "cluster {other} uses it, which must be the one that this node joins"
                )));
            }
            Err(error) => return Err(Failure::new(Exit::Unavailable, line(&error))),
        }
        match settings.backup.destination {
            Some(_) => Ok(findings),
            None => Err(Failure::new(
                Exit::Config,
                line(&"nothing is offloaded without a backup; set `backup.destination`"),
            )),
        }
    }
}
