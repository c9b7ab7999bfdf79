//! Invitations for new machines, and the names whose certificates the cluster renews.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::time::Timestamp;

use crate::command::Rejection;
use crate::model::Topology;

/// Who may get certificates from the cluster's CA.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Enrolment {
    /// The invitations, by the name that each gives. One that a storage node has redeemed reserves its name until the node starts.
    pub invitations: BTreeMap<String, Invitation>,
    /// The mail hosts that have joined, or renewed a certificate. A rotation of the CA waits for them.
    pub mail_hosts: BTreeSet<String>,
    /// The names that get no more certificates.
    pub refused: BTreeSet<String>,
}

/// Permission for one machine to join, under one name and role.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Invitation {
    /// The random name in the invitation's certificate. It is no secret.
    pub id: String,
    /// The name of the new process.
    pub name: String,
    /// `host:port` of a storage node; `None` for a mail host.
    pub address: Option<String>,
    /// The storage node's zone.
    pub zone: Option<String>,
    /// The storage node's site.
    pub site: Option<String>,
    /// From when it cannot be redeemed.
    pub expires: Timestamp,
    /// The hash of the secret of the machine that has redeemed it.
    pub redeemed_by: Option<String>,
}

/// A change of [`Enrolment`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum EnrolmentStep {
    /// Adds an invitation, in place of an earlier one for the same machine, and drops the expired ones.
    Invite {
        /// The invitation.
        invitation: Invitation,
        /// The inviter's time.
        now: Timestamp,
    },
    /// Binds an invitation to a machine, which may repeat this.
    Redeem {
        /// See [`Invitation::id`].
        id: String,
        /// See [`Invitation::redeemed_by`].
        machine: String,
        /// The inviter's time.
        now: Timestamp,
    },
    /// Adds to [`Enrolment::mail_hosts`].
    AddMailHost(String),
    /// Refuses a name further certificates, and withdraws its invitation.
    Refuse(String),
    /// Undoes [`Self::Refuse`].
    Allow(String),
}

impl Enrolment {
    /// Returns the invitation with this ID.
    #[must_use]
    pub fn invitation(&self, id: &str) -> Option<&Invitation> {
        self.invitations.values().find(|invitation| invitation.id == id)
    }
}

impl Topology {
    /// Returns a `cluster.node_id` above those of all members, removed nodes and invitations.
    #[must_use]
    pub fn unused_node_number(&self) -> u64 {
        self.nodes
            .values()
            .map(|node| &node.name)
            .chain(&self.blocked_nodes)
            .chain(&self.enrolment.refused)
            .chain(self.enrolment.invitations.keys())
            .filter_map(|name| name.strip_prefix("node-")?.parse::<u64>().ok())
            .max()
            .unwrap_or(0)
            .saturating_add(1)
    }

    pub(crate) fn enrol(&mut self, step: EnrolmentStep) -> Result<(), Rejection> {
        match step {
            EnrolmentStep::Invite { invitation, now } => self.invite(invitation, now)?,
            EnrolmentStep::Redeem { id, machine, now } => self.redeem(&id, machine, now)?,
            EnrolmentStep::AddMailHost(name) if self.enrolment.refused.contains(&name) => {
                return Err(Rejection::NameRefused);
            }
            EnrolmentStep::AddMailHost(name) => {
                self.enrolment.mail_hosts.insert(name);
            }
            EnrolmentStep::Refuse(name) => {
                self.enrolment.invitations.remove(&name);
                self.enrolment.mail_hosts.remove(&name);
                self.enrolment.refused.insert(name);
            }
            EnrolmentStep::Allow(name) => {
                self.enrolment.refused.remove(&name);
            }
        }
        Ok(())
    }

    fn invite(&mut self, invitation: Invitation, now: Timestamp) -> Result<(), Rejection> {
        if self.enrolment.invitation(&invitation.id).is_some() {
            return Ok(());
        }
        self.enrolment.invitations.retain(|_, earlier| {
            now < earlier.expires || (earlier.address.is_some() && earlier.redeemed_by.is_some())
        });
        let name = &invitation.name;
        if self.enrolment.refused.contains(name) {
            return Err(Rejection::NameRefused);
        }
        if self.blocked_nodes.contains(name) {
            return Err(Rejection::KeptOut);
        }
        let is_reserved =
            self.enrolment.invitations.get(name).is_some_and(|earlier| earlier.address != invitation.address);
        if is_reserved || self.node_named(name).is_some() {
            return Err(Rejection::NameTaken);
        }
        self.enrolment.invitations.insert(name.clone(), invitation);
        Ok(())
    }

    fn redeem(&mut self, id: &str, machine: String, now: Timestamp) -> Result<(), Rejection> {
        let invitation = self
            .enrolment
            .invitations
            .values_mut()
            .find(|invitation| invitation.id == id && now < invitation.expires)
            .ok_or(Rejection::NoSuchInvitation)?;
        if invitation.redeemed_by.as_ref().is_some_and(|first| *first != machine) {
            return Err(Rejection::InvitationUsed);
        }
        invitation.redeemed_by = Some(machine);
        if invitation.address.is_none() {
            self.enrolment.mail_hosts.insert(invitation.name.clone());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{announcement, bootstrapped};
    use crate::{Command, apply, codec};

    const HOUR: u64 = 3_600_000;

    /// Applies a step as a replica does, and checks that the result survives a snapshot.
    fn take(topology: &mut Option<Topology>, step: EnrolmentStep) -> Result<(), Rejection> {
        let command = codec::decode_command(codec::encode_command(&Command::Enrol(step))).expect("a command");
        let reply = codec::decode_reply(codec::encode_reply(&apply(topology, command))).expect("a reply");
        let known = topology.as_ref().expect("founded");
        assert_eq!(codec::decode_topology(codec::encode_topology(known)).as_ref(), Ok(known));
        reply.map(drop)
    }

    fn invite(id: &str, name: &str, address: Option<&str>, now: u64) -> EnrolmentStep {
        let invitation = Invitation {
            id: id.into(),
            name: name.into(),
            address: address.map(str::to_owned),
            zone: None,
            site: None,
            expires: Timestamp(now + HOUR),
            redeemed_by: None,
        };
        EnrolmentStep::Invite { invitation, now: Timestamp(now) }
    }

    fn redeem(id: &str, machine: &str, now: u64) -> EnrolmentStep {
        EnrolmentStep::Redeem { id: id.into(), machine: machine.into(), now: Timestamp(now) }
    }

    #[test]
    fn invitation_serves_one_machine_for_an_hour() {
        let mut topology = bootstrapped(1);
        for (step, expected) in [
            (invite("a", "mail-1", None, 0), Ok(())),
            (redeem("b", "first", 1), Err(Rejection::NoSuchInvitation)),
            (redeem("a", "first", 1), Ok(())),
            (invite("a", "mail-1", None, 0), Ok(())),
            (redeem("a", "second", 2), Err(Rejection::InvitationUsed)),
            (redeem("a", "first", HOUR - 1), Ok(())),
            (redeem("a", "first", HOUR), Err(Rejection::NoSuchInvitation)),
            (invite("b", "mail-1", None, HOUR), Ok(())),
            (invite("c", "mail-1", None, HOUR), Ok(())),
            (redeem("b", "second", HOUR), Err(Rejection::NoSuchInvitation)),
            (EnrolmentStep::Refuse("mail-1".into()), Ok(())),
            (redeem("c", "second", HOUR), Err(Rejection::NoSuchInvitation)),
            (invite("d", "mail-1", None, HOUR), Err(Rejection::NameRefused)),
            (EnrolmentStep::AddMailHost("mail-1".into()), Err(Rejection::NameRefused)),
            (EnrolmentStep::Allow("mail-1".into()), Ok(())),
            (invite("d", "mail-1", None, HOUR), Ok(())),
        ] {
            assert_eq!(take(&mut topology, step.clone()), expected, "{step:?}");
        }
    }

    #[test]
    fn redeemed_invitation_reserves_its_node_id_until_the_node_starts() {
        let mut topology = bootstrapped(1);
        for (step, expected) in [
            (invite("a", "node-1", Some("b:1"), 0), Err(Rejection::NameTaken)),
            (invite("a", "node-2", Some("b:1"), 0), Ok(())),
            (invite("b", "node-2", Some("c:1"), 0), Err(Rejection::NameTaken)),
            (invite("b", "node-3", Some("c:1"), 0), Ok(())),
            (redeem("a", "first", 0), Ok(())),
            (invite("c", "node-2", Some("d:1"), HOUR), Err(Rejection::NameTaken)),
            (invite("c", "node-3", Some("d:1"), HOUR), Ok(())),
        ] {
            assert_eq!(take(&mut topology, step.clone()), expected, "{step:?}");
        }
        apply(&mut topology, Command::Announce(announcement(2, ""))).expect("joined");
        assert_eq!(take(&mut topology, redeem("a", "first", 0)), Err(Rejection::NoSuchInvitation));
        assert_eq!(topology.expect("founded").unused_node_number(), 4);
    }

    /// What the operator was last told, for comparison with what the topology admits.
    #[derive(Default)]
    struct Promises {
        /// The ID and the end of each name's newest invitation.
        newest: BTreeMap<&'static str, (String, u64)>,
        /// The first machine that has used each invitation.
        machines: BTreeMap<String, String>,
        /// The address of the machine that has got each storage node's name.
        addresses: BTreeMap<&'static str, String>,
        refused: BTreeSet<&'static str>,
        started: BTreeSet<&'static str>,
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn invitations_keep_their_promises_in_any_order(
            steps in prop::collection::vec((0..9_u8, 0..3_u8, 0..2_u8, 0..HOUR / 3), 1..40),
        ) {
            let mut topology = bootstrapped(1);
            let mut promises = Promises::default();
            let mut now = 0;
            for (index, (action, who, variant, pause)) in steps.into_iter().enumerate() {
                now += pause;
                let name = ["node-2", "node-3", "mail-1"][usize::from(who)];
                let address = (name != "mail-1").then(|| format!("host-{variant}:7700"));
                let is_free = !promises.refused.contains(name) && !promises.started.contains(name);
                match action {
                    0..=2 => {
                        let id = index.to_string();
                        if take(&mut topology, invite(&id, name, address.as_deref(), now)).is_ok() {
                            prop_assert!(is_free);
                            let holder = promises.addresses.get(name);
                            prop_assert!(holder.is_none() || holder == address.as_ref(), "two machines have one name");
                            // The machine is to join afresh.
                            promises.addresses.remove(name);
                            promises.newest.insert(name, (id, now + HOUR));
                        }
                    }
                    3..=5 => {
                        let Some((id, expires)) = promises.newest.get(name) else { continue };
                        let machine = variant.to_string();
                        let is_first = promises.machines.get(id).is_none_or(|first| *first == machine);
                        let is_admitted = take(&mut topology, redeem(id, &machine, now)).is_ok();
                        prop_assert_eq!(is_admitted, is_free && is_first && now < *expires);
                        if is_admitted {
                            promises.machines.insert(id.clone(), machine);
                            let enrolment = &topology.as_ref().expect("founded").enrolment;
                            if let Some(address) = &enrolment.invitations[name].address {
                                promises.addresses.insert(name, address.clone());
                            }
                        }
                    }
                    6 => {
                        take(&mut topology, EnrolmentStep::Refuse(name.into())).expect("refused");
                        promises.refused.insert(name);
                        promises.newest.remove(name);
                        promises.addresses.remove(name);
                    }
                    7 => {
                        take(&mut topology, EnrolmentStep::Allow(name.into())).expect("allowed");
                        promises.refused.remove(name);
                    }
                    _ if is_free && promises.addresses.contains_key(name) => {
                        apply(&mut topology, Command::Announce(announcement(who + 2, ""))).expect("joined");
                        promises.started.insert(name);
                    }
                    _ => {}
                }
            }
        }
    }
}
