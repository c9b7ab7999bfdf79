//! Authorization: which role may call what.

use std::net::IpAddr;
use std::sync::Arc;

use audit::{Actor, Via};
use http::Extensions;
use tls::{PeerIdentity, Role};
use tonic::Status;
use tonic::metadata::MetadataMap;

use super::Members;

/// Who may call a method. Every method is registered with one of these rules.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Access {
    /// Mail sessions: proxies only.
    Session,
    /// Logins: proxies, and storage nodes for the self-service of the REST API.
    Login,
    /// Address lookups: every role that logs in, delivers or administers.
    Lookup,
    /// Deliveries: the `lmtp` role only.
    Delivery,
    /// Uploads to a group: deliveries, and imports relayed by a storage node.
    Upload,
    /// Raft, content replication and the control of replicas: storage nodes only.
    Replication,
    /// Topology changes: as [`Self::Admin`], and storage nodes that are not members, which may only announce
    /// themselves.
    TopologyChange,
    /// Reading the topology: every cluster process, joining storage nodes, and administrators.
    TopologyRead,
    /// Asking whether a cluster exists: all that may read the topology, and excluded storage nodes, which learn nothing
    /// more.
    Discovery,
    /// Administration: administrators, storage nodes for each other, and the local socket.
    Admin,
    /// As [`Self::Admin`], for a port that writes no audit log itself. Calls of administrators are logged by their path.
    AuditedAdmin,
    /// Inviting machines: administrators and the local socket. A storage node without the CA's key must not get it this way.
    Invitation,
    /// Redeeming an invitation: its holder, who may call nothing else.
    Join,
    /// Renewing certificates: proxies, LMTP servers and members.
    Renewal,
}

impl Access {
    /// Returns the process that sent a request with these extensions and headers, if it is of this cluster and the rule
    /// admits it.
    pub(crate) fn admit(self, request: &Extensions, headers: &MetadataMap) -> Result<Peer, Status> {
        let identity = request.get::<Option<Identity>>().cloned().flatten();
        let peer = Peer {
            identity: identity.ok_or_else(|| Status::unauthenticated("connection has no identity"))?,
            members: request.get().cloned(),
        };
        // A takeover number in the headers can stop this node, so those of a machine that is only invited are ignored.
        let is_invited = peer.certified().is_some_and(|identity| identity.role == Role::Invited);
        if let Some(members) = &peer.members
            && !is_invited
        {
            members.check_cluster(headers, &peer)?;
        }
        self.check(&peer).map(|()| peer)
    }

    /// Fails unless the rule admits the process.
    pub(crate) fn check(self, peer: &Peer) -> Result<(), Status> {
        self.check_membership(peer)?;
        let (roles, admits_local) = self.roles();
        match &peer.identity {
            Identity::Certified(identity, _) if !roles.contains(&identity.role) => {
                Err(Status::permission_denied(format!("not permitted for role {}", identity.role)))
            }
            Identity::Local(_) if !admits_local => {
                Err(Status::permission_denied("not permitted over the admin socket"))
            }
            Identity::Certified(..) | Identity::Local(_) => Ok(()),
        }
    }

    /// Returns the admitted roles, and whether the local socket is admitted.
    fn roles(self) -> (&'static [Role], bool) {
        match self {
            Self::Session => (&[Role::Proxy], false),
            Self::Login => (&[Role::Proxy, Role::Storage], false),
            Self::Delivery | Self::Upload => (&[Role::Lmtp, Role::Storage], false),
            Self::Invitation => (&[Role::Admin], true),
            Self::Join => (&[Role::Invited], false),
            Self::Renewal => (&[Role::Proxy, Role::Lmtp, Role::Storage], false),
            Self::Replication => (&[Role::Storage], false),
            Self::Admin | Self::AuditedAdmin | Self::TopologyChange => (&[Role::Admin, Role::Storage], true),
            Self::Lookup | Self::TopologyRead | Self::Discovery => {
                (&[Role::Proxy, Role::Lmtp, Role::Admin, Role::Storage], true)
            }
        }
    }

    /// Rejects storage nodes that have not joined the cluster or were removed from it, where the rule requires that.
    fn check_membership(self, peer: &Peer) -> Result<(), Status> {
        match self {
            Self::Login
            | Self::Lookup
            | Self::Delivery
            | Self::Upload
            | Self::Replication
            | Self::Renewal
            | Self::Admin
            | Self::AuditedAdmin => peer.require_membership(),
            Self::TopologyRead if peer.excluded_at().is_some() => {
                Err(Status::permission_denied("removed from the cluster"))
            }
            Self::Session
            | Self::Invitation
            | Self::Join
            | Self::TopologyChange
            | Self::TopologyRead
            | Self::Discovery => Ok(()),
        }
    }
}

/// Who is at the other end of a connection.
#[derive(Clone, Debug)]
pub(crate) enum Identity {
    /// A process with a verified certificate, and its address.
    Certified(Arc<PeerIdentity>, Option<IpAddr>),
    /// Any process that can open the Unix socket, and its user ID.
    Local(Option<u32>),
}

/// The process that made a call.
#[derive(Clone)]
pub(crate) struct Peer {
    identity: Identity,
    members: Option<Members>,
}

impl Peer {
    /// Returns the name of the process, to which tokens are issued.
    pub(crate) fn name(&self) -> Arc<str> {
        match &self.identity {
            Identity::Certified(identity, _) => identity.node.as_str().into(),
            Identity::Local(_) => "local".into(),
        }
    }

    /// Returns the identity in the process's certificate, unless it has called over the local socket.
    pub(crate) fn certified(&self) -> Option<&PeerIdentity> {
        match &self.identity {
            Identity::Certified(identity, _) => Some(identity),
            Identity::Local(_) => None,
        }
    }

    /// Returns how the audit log names the process.
    pub(crate) fn actor(&self) -> Actor {
        let (name, via, address) = match &self.identity {
            Identity::Certified(identity, address) => {
                (format!("{}/{}", identity.role, identity.node.as_str()), Via::Certificate, *address)
            }
            Identity::Local(Some(user)) => (format!("uid {user}"), Via::Socket, None),
            Identity::Local(None) => ("unknown".to_owned(), Via::Socket, None),
        };
        Actor { name, via, address }
    }

    /// Returns the peer's name if it is a storage node.
    pub(crate) fn storage_node(&self) -> Option<&str> {
        match &self.identity {
            Identity::Certified(identity, _) if identity.role == Role::Storage => {
                Some(identity.node.as_str())
            }
            Identity::Certified(..) | Identity::Local(_) => None,
        }
    }

    /// Returns the peer's name if it is a storage node that is not a cluster member.
    pub(crate) fn non_member(&self) -> Option<&str> {
        let members = self.members.as_ref()?;
        self.storage_node().filter(|name| !members.contains(name))
    }

    /// Returns the epoch of the topology that excludes this storage node, if any.
    pub(crate) fn excluded_at(&self) -> Option<u64> {
        self.members.as_ref()?.excluded_at(self.storage_node()?)
    }

    fn require_membership(&self) -> Result<(), Status> {
        let Some((name, members)) = self.non_member().zip(self.members.as_ref()) else {
            return Ok(());
        };
        members.log_rejection(name);
        let message = format!("{name} is not a cluster member, or was removed");
        Err(Status::permission_denied(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_of(identity: &str) -> Extensions {
        let mut request = Extensions::new();
        let identity: PeerIdentity = identity.parse().expect("an identity");
        request.insert(Some(Identity::Certified(Arc::new(identity), None)));
        request
    }

    fn check(access: Access, allowed: &[&str]) {
        for name in Role::ALL.map(Role::as_str) {
            let request = request_of(&format!("facteur://{name}/node-1"));
            assert_eq!(
                access.admit(&request, &MetadataMap::new()).is_ok(),
                allowed.contains(&name),
                "{name}"
            );
        }
        let mut local = Extensions::new();
        local.insert(Some(Identity::Local(None)));
        assert_eq!(access.admit(&local, &MetadataMap::new()).is_ok(), allowed.contains(&"local"));
        assert!(
            access.admit(&Extensions::new(), &MetadataMap::new()).is_err(),
            "a connection without identity"
        );
    }

    #[test]
    fn each_role_is_limited_to_its_calls() {
        check(Access::Session, &["proxy"]);
        check(Access::Invitation, &["admin", "local"]);
        check(Access::Join, &["invited"]);
        check(Access::Renewal, &["proxy", "lmtp", "storage"]);
        check(Access::Delivery, &["lmtp", "storage"]);
        check(Access::Login, &["proxy", "storage"]);
        check(Access::AuditedAdmin, &["admin", "storage", "local"]);
        check(Access::Upload, &["lmtp", "storage"]);
        check(Access::Replication, &["storage"]);
        check(Access::TopologyChange, &["admin", "storage", "local"]);
        check(Access::Admin, &["admin", "storage", "local"]);
        for access in [Access::Lookup, Access::TopologyRead, Access::Discovery] {
            check(access, &["proxy", "lmtp", "storage", "admin", "local"]);
        }
    }

    #[test]
    fn removed_storage_node_may_only_rejoin() {
        let members = Members::default();
        let admit = |access: Access, identity| {
            let mut request = request_of(identity);
            request.insert(members.clone());
            access.admit(&request, &MetadataMap::new())
        };
        let (member, gone) = ("facteur://storage/node-1", "facteur://storage/node-2");
        assert!(admit(Access::Admin, gone).is_ok(), "before the members are known");
        members.replace(["node-1".to_owned()].into());
        for access in [
            Access::Admin,
            Access::AuditedAdmin,
            Access::Login,
            Access::Replication,
            Access::Lookup,
            Access::Upload,
            Access::Renewal,
        ] {
            assert!(admit(access, member).is_ok());
            assert!(admit(access, gone).is_err());
        }
        assert!(admit(Access::Admin, "facteur://admin/node-2").is_ok());
        assert!(admit(Access::TopologyRead, gone).is_ok());
        members.exclude(["node-2".to_owned()].into(), 7);
        assert!(admit(Access::TopologyRead, gone).is_err());
        assert!(admit(Access::TopologyRead, "facteur://proxy/node-2").is_ok());
        let peer = admit(Access::Discovery, gone).expect("allowed");
        assert_eq!(peer.excluded_at(), Some(7));
        let peer = admit(Access::TopologyChange, gone).expect("allowed");
        assert_eq!(peer.non_member(), Some("node-2"));
        let peer = admit(Access::TopologyChange, member).expect("allowed");
        assert_eq!(peer.non_member(), None);
    }
}
