//! A second site that would not have everything after a disaster, and nodes that are in neither site.

use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

use cluster_state::Standby;
use mailstore::GroupId;
use mailstore::time::Timestamp;
use topology::{Duplicate, Topology};

use crate::fix::{Fix, word};
use crate::format_groups;
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::span;

const STATUS: &str = "facteur site status";
const RESTORE_ADVICE: &str = "The restore runs by itself, and the group's node logs what delays it. If there is no backup, `facteur site finish \
                              --give-up-groups` gives those accounts up.";

pub(super) fn standbys(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let topology = &cluster.state.topology;
    let (primary, Some(site)) = (&topology.sites.primary, &topology.sites.standby) else {
        return Vec::new();
    };
    if let Some((silent, site)) = state.silent_site() {
        let advice = "Start its nodes, or repair the link. If it is lost, the command shows what a takeover would lose.";
        let fix = Fix::new(advice, format!("facteur site takeover {} --dry-run", word(site)));
        return vec![Problem::new(Check::Site, &format!("site {silent} does not respond"), fix)];
    }
    let switching = topology.switching_groups();
    let groups = |is_wanted: fn(Standby) -> bool| {
        let mut groups = state.groups_with_standby(is_wanted);
        groups.retain(|group| topology.sites.is_preparing || !switching.contains(group));
        format_groups(&groups)
    };
    let unfilled = groups(|standby| standby.recovery_point().is_none());
    let behind = groups(|standby| standby.recovery_point().is_some() && !standby.is_current());
    let obstacle = (unfilled.is_some() || !switching.is_empty()).then(|| state.obstacle_to_sites()).flatten();
    let stalled = obstacle.as_ref().and_then(|cause| stalled_switchover(cluster, cause));
    let unfilled = unfilled.map(|groups| {
        let text =
            format!("site {site} has no filled standby of {groups}, which a loss of {primary} would lose");
        match obstacle {
            Some(cause) => (
                format!("{text}: {cause}"),
                "Remove the cause; the standbys then fill by themselves.".to_owned(),
            ),
            None => (text, "They fill by themselves; the command shows how far they are.".to_owned()),
        }
    });
    let behind = behind.zip(state.recovery_point()).map(|(groups, point)| {
        let advice = "Check the link between the sites, and the nodes and disks of the standby site. It then catches up by itself. \
                      Until then, slots do not move, and no offloaded mail is deleted.";
        (format!("site {site} is {} behind in {groups}", span(point.age())), advice.to_owned())
    });
    let small = state.standby_nodes_lacking().map(|(count, wanted)| {
        let text = format!("site {site} has {count} of the {wanted} storage nodes that a switchover needs");
        (text, "Add nodes with its `cluster.site`.".to_owned())
    });
    let mut short = state.groups_short_of_standbys();
    short.retain(|group| switching.is_empty() && state.standby(*group).is_current());
    let short = format_groups(&short).map(|groups| {
        let cause = state.obstacle_to_sites().map(|cause| format!(": {cause}")).unwrap_or_default();
        let text = format!("site {site} has too few current standbys of {groups}{cause}");
        (
            text,
            "They fill by themselves while the site's nodes run, have room, and reach the other site."
                .to_owned(),
        )
    });
    let found = [stalled, behind, unfilled, short, small].into_iter().flatten();
    found.map(|(text, advice)| Problem::new(Check::Site, &text, Fix::new(advice, STATUS))).collect()
}

/// Returns the finding and the advice, if a switchover is under way.
fn stalled_switchover(cluster: &Diagnosis, cause: &str) -> Option<(String, String)> {
    let topology = &cluster.state.topology;
    let groups = format_groups(&topology.switching_groups())?;
    let destination = topology.sites.destination();
    let origin = if topology.sites.is_preparing {
        &topology.sites.primary
    } else {
        topology.sites.standby.as_ref()?
    };
    let way_out = if topology.groups.keys().all(|group| cluster.state.leader(*group).is_some()) {
        format!("To turn back, run `facteur site switchover {}`.", word(origin))
    } else {
        "If most nodes of one site are lost, stop the rest of that site, and run `facteur site takeover` in the other.".to_owned()
    };
    Some((
        format!("the switchover to {destination} may have to wait in {groups}, because {cause}"),
        format!("Remove the cause; it then continues by itself. {way_out}"),
    ))
}

pub(super) fn idle_nodes(cluster: &Diagnosis) -> Vec<Problem> {
    let state = &cluster.state;
    let topology = &cluster.state.topology;
    let unused = topology.site_names().into_iter().filter(|site| !topology.sites.contains(site));
    let problems = unused.map(|site| {
        let nodes = topology.nodes_in(site).map(|node| state.name(node));
        let text = format!("site {site} is not added, so it gets no mail: {}", nodes.into_iter().collect::<Vec<_>>().join(", "));
        let advice = "If the name is misspelt, correct `cluster.site` and restart those nodes. If they are not needed, decommission them.";
        let fix = match topology.sites.standby {
            Some(_) => Fix::new(advice, STATUS),
            None => Fix::new(format!("Add it. {advice}"), format!("facteur site add {}", word(site))),
        };
        Problem::new(Check::Site, &text, fix)
    });
    problems.collect()
}

pub(super) fn takeover(cluster: &Diagnosis) -> Vec<Problem> {
    let topology = &cluster.state.topology;
    let left = &topology.sites.reconciliation;
    let groups = |groups: &BTreeSet<GroupId>| format_groups(&groups.iter().copied().collect::<Vec<_>>());
    if let Some(groups) = groups(&left.lost) {
        let text =
            format!("the accounts of {groups} are closed until their restore from the backup has finished");
        return vec![Problem::new(Check::Site, &text, Fix::new(RESTORE_ADVICE, "facteur group list"))];
    }
    if let Some(groups) = groups(&left.unchecked) {
        let text = format!(
            "mail to unknown addresses is deferred until the accounts of {groups} are checked after the takeover"
        );
        return vec![Problem::new(
            Check::Site,
            &text,
            Fix::new("It continues by itself while every group has a leader.", "facteur group list"),
        )];
    }
    if let Some((groups, site)) = groups(&left.given_up).zip(topology.sites.former.as_ref()) {
        let text =
            format!("the accounts and domain settings of {groups} were given up, and their mail bounces");
        let advice =
            format!("{} Add them again, and then acknowledge the loss.", describe_lost_domains(topology));
        return vec![Problem::new(
            Check::Site,
            &text,
            Fix::new(advice, format!("facteur site finish {}", word(site))),
        )];
    }
    let unfinished = topology.sites.former.as_ref().zip(describe_salvage(topology));
    let problem = unfinished.map(|(site, advice)| {
        let text = format!("the last mail of site {site} has not been salvaged since the takeover");
        Problem::new(Check::Site, &text, Fix::new(advice, STATUS))
    });
    problem.into_iter().collect()
}

pub(super) fn duplicates(cluster: &Diagnosis) -> Vec<Problem> {
    let duplicates = cluster.state.topology.sites.reconciliation.duplicates.iter();
    let problems = duplicates.map(|(account, Duplicate { address, holder })| {
        let text = format!("accounts {holder} and {account} both have the address {address} since the takeover; only the first gets its mail");
        let advice = "Take the address away from one of them: rename that account by its ID, or remove its alias.";
        Problem::new(Check::Site, &text, Fix::new(advice, format!("facteur account show {account}")))
    });
    problems.collect()
}

/// Describes the domains whose settings only a lost group had.
#[must_use]
pub fn describe_lost_domains(topology: &Topology) -> String {
    let unknown = "Alias domains and others without a surviving account leave no trace, so compare `facteur domain list` with your records.";
    let names: Vec<_> = topology.sites.reconciliation.lost_domains.iter().map(ToString::to_string).collect();
    if names.is_empty() {
        unknown.to_owned()
    } else {
        format!(
            "These domains lose their settings, such as limits and a suspension: {}. {unknown}",
            names.join(", ")
        )
    }
}

/// Describes what is left to do after a takeover.
#[must_use]
pub fn describe_salvage(topology: &Topology) -> Option<String> {
    // The time to salvage from depends on the backup.
    if let Some(groups) =
        format_groups(&topology.sites.reconciliation.lost.iter().copied().collect::<Vec<_>>())
    {
        return Some(format!(
            "The accounts of {groups} are being restored from the backup; `{STATUS}` shows when that is done."
        ));
    }
    let site = topology.sites.former.as_ref()?;
    let since = topology.sites.salvage_since?;
    let format =
        |time: Timestamp| humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.seconds()));
    let since = format(since);
    let earlier = topology.sites.reconciliation.earlier_salvage_since.map(format);
    let earlier = earlier
        .map(|since| {
            format!(" The site that an earlier takeover has lost needs the same, with `--since {since}`.")
        })
        .unwrap_or_default();
    Some(format!(
        "When site {site} is back, run `facteur salvage --since {since} --to DIR` on its stopped nodes, and import the result.{earlier} Then run \
         `facteur site finish {}`.",
        word(site)
    ))
}
