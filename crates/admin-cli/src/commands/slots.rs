//! `facteur group move-slots` and `cancel-moves`.

use std::collections::BTreeMap;

use clap::Args;
use cluster_state::ClusterState;
use mailstore::GroupId;
use mailstore::plural::counted;
use mailstore::ports::{AccountSelector, Administration};
use serde_json::{Value, json};
use topology::{Command, Epoch, MoveOutcome, SlotBatch, SlotChoice, SlotMoveRequest, apply, plan_slots};

use super::group::parse_group;
use super::layout::WaitArguments;
use super::node::POLL_INTERVAL;
use crate::arguments::addresses::parse_account;
use crate::arguments::consent::{Answer, ConsentArguments};
use crate::arguments::size::human;
use crate::cluster_service::{ClusterService, Services};
use crate::console::Console;
use crate::error::CliError;
use crate::output::progress::{Part, Progress};
use crate::output::table::{Align, Column, TableWriter};
use crate::output::{Format, confirm, json};
use crate::snapshot::{ClusterSnapshot, known};

/// Arguments of `group move-slots`.
#[derive(Clone, Debug, Args)]
pub struct MoveSlotsArguments {
    /// Number of the destination group
    #[arg(value_name = "TO", value_parser = parse_group)]
    pub(crate) to: GroupId,
    /// Source group (default: every group that has more slots)
    #[arg(long, value_name = "GROUP", value_parser = parse_group)]
    pub(crate) from: Option<GroupId>,
    /// Number of slots to move, out of 16384 (default: an equal share)
    #[arg(long, value_name = "COUNT")]
    pub(crate) slots: Option<usize>,
    /// Move the slot of this account, from whichever group owns it; may be repeated
    #[arg(long = "account", value_name = "ACCOUNT", value_parser = parse_account, conflicts_with_all = ["from", "slots"])]
    pub(crate) accounts: Vec<AccountSelector>,
    /// Show the planned moves without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) consent: ConsentArguments,
    #[command(flatten)]
    pub(crate) wait: WaitArguments,
}

const MOVE_COLUMNS: [Column; 4] =
    [("FROM", Align::Right), ("TO", Align::Right), ("SLOTS", Align::Right), ("ESTIMATED SIZE", Align::Right)];

const GROUP_COLUMNS: [Column; 3] =
    [("GROUP", Align::Right), ("SLOTS", Align::Right), ("PLANNED", Align::Right)];

/// Planned slot moves and the snapshot that they are based on.
struct SlotMovePlan<'a> {
    snapshot: &'a ClusterSnapshot,
    parts: Vec<SlotBatch>,
}

pub(super) async fn move_slots(
    arguments: &MoveSlotsArguments,
    format: Format,
    services: Services<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let service = services.cluster;
    let snapshot = ClusterSnapshot::take(service).await?;
    for group in arguments.from.iter().chain([&arguments.to]) {
        snapshot.group(*group)?;
    }
    if arguments.to.0 == 0 {
        return Err(crate::ClusterError::TopologyGroup.into());
    }
    let request =
        SlotMoveRequest { to: arguments.to, choice: choice(arguments, services.administration).await? };
    let planned = SlotMovePlan { parts: plan_slots(&snapshot.topology, &request), snapshot: &snapshot };
    if arguments.dry_run {
        return planned.show(format, console);
    }
    if planned.parts.is_empty() {
        if snapshot.topology.moves.values().any(|moved| moved.to == arguments.to) {
            let message =
                format!("slots are still moving to group {}; see `facteur cluster status`", arguments.to.0);
            return Err(CliError::Explained { message, exit: crate::Exit::TemporaryFailure });
        }
        return confirm(format, console, "Nothing to move.");
    }
    planned.check_space()?;
    let consent = arguments.consent;
    if !consent.yes {
        planned.show(Format::Table, console)?;
        console.output.flush()?;
    }
    consent.obtain(console.prompt, "The slots listed above will be moved.", Answer::Open("yes"))?;
    let mut begun = Epoch::default();
    for part in &planned.parts {
        begun = service.submit(part.clone().into()).await??.epoch;
    }
    if arguments.wait.no_wait {
        let sentence = "Moving slots; check progress with `facteur group list`.";
        return confirm(format, console, sentence);
    }
    planned.follow(begun, service, console).await?;
    let sentence = format!("Moved the slots to group {}.", arguments.to.0);
    confirm(format, console, &sentence)
}

async fn choice(
    arguments: &MoveSlotsArguments,
    administration: &dyn Administration,
) -> Result<SlotChoice, CliError> {
    if arguments.accounts.is_empty() {
        return Ok(SlotChoice::Share { from: arguments.from, count: arguments.slots });
    }
    let mut slots = Vec::new();
    for account in &arguments.accounts {
        let found = administration.account_show(account).await?;
        slots.push(found.account.id.slot());
    }
    Ok(SlotChoice::These(slots.into_iter().collect()))
}

/// Cancels the undecided moves. A move whose slots are already reassigned runs to completion.
pub(super) async fn cancel(
    format: Format,
    service: &dyn ClusterService,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut cancelled = 0;
    let topology = known(service).await?;
    if !topology.layout.splits.is_empty() && !topology.layout.is_paused {
        writeln!(
            console.errors,
            "facteur: a split repeats a cancelled move unless you run `facteur layout pause`"
        )?;
    }
    for (moving, moved) in topology.moves {
        // This is rejected if the move was decided in the meantime.
        if moved.outcome == MoveOutcome::Open
            && service.submit(Command::AbandonSlotMove(moving)).await?.is_ok()
        {
            cancelled += moved.slots.len();
        }
    }
    confirm(format, console, &format!("Cancelled the move of {}.", counted(cancelled, "slot")))
}

impl SlotMovePlan<'_> {
    /// Fails unless all parts fit. The server checks each part too, but only once the earlier ones have begun.
    fn check_space(&self) -> Result<(), CliError> {
        let mut state =
            ClusterState { topology: self.snapshot.topology.clone(), reports: self.snapshot.reports.clone() };
        for part in &self.parts {
            let command = Command::from(part.clone());
            state.check_command(&command, None)?;
            let mut topology = Some(state.topology.clone());
            apply(&mut topology, command)?;
            state.topology = topology.unwrap_or(state.topology);
        }
        Ok(())
    }

    /// Estimates the size of a part, assuming that mail is spread evenly over the source group's slots.
    fn bytes(&self, part: &SlotBatch) -> u64 {
        let held = self.snapshot.topology.slots.count(part.from).max(1) as u64;
        self.snapshot.size(part.from) / held * part.slots.len() as u64
    }

    /// Returns the slots and bytes that leave each group.
    fn by_source(&self) -> BTreeMap<GroupId, (usize, u64)> {
        let mut sources: BTreeMap<GroupId, (usize, u64)> = BTreeMap::new();
        for part in &self.parts {
            let (slots, bytes) = sources.entry(part.from).or_default();
            *slots += part.slots.len();
            *bytes += self.bytes(part);
        }
        sources
    }

    /// Returns each group's slot count before and after the moves.
    fn counts(&self) -> BTreeMap<GroupId, (usize, usize)> {
        let topology = &self.snapshot.topology;
        let mut then = topology.slots.clone();
        for part in &self.parts {
            part.slots.iter().for_each(|slot| then.assign(slot, part.to));
        }
        let groups = topology.groups.keys().filter(|group| group.0 != 0);
        groups.map(|group| (*group, (topology.slots.count(*group), then.count(*group)))).collect()
    }

    fn show(&self, format: Format, console: &mut Console<'_>) -> Result<(), CliError> {
        if format == Format::Json {
            return Ok(json::write_value(console.output, &self.value())?);
        }
        match self.parts.first() {
            None => writeln!(console.output, "Nothing to move.\n")?,
            Some(SlotBatch { to, .. }) => {
                let mut table = TableWriter::begin(console.output, MOVE_COLUMNS);
                for (from, (slots, bytes)) in self.by_source() {
                    table.push([from.0.to_string(), to.0.to_string(), slots.to_string(), human(bytes)])?;
                }
                table.finish()?;
                writeln!(console.output)?;
            }
        }
        let mut table = TableWriter::begin(console.output, GROUP_COLUMNS);
        for (group, (before, then)) in self.counts() {
            table.push([group.0.to_string(), before.to_string(), then.to_string()])?;
        }
        Ok(table.finish()?)
    }

    fn value(&self) -> Value {
        let moves = self
            .by_source()
            .into_iter()
            .map(|(from, (slots, bytes))| json!({ "from": from.0, "slots": slots, "content_bytes": bytes }));
        let groups = self
            .counts()
            .into_iter()
            .map(|(group, (before, then))| json!({ "group": group.0, "slots": before, "slots_then": then }));
        json!({
            "to": self.parts.first().map(|part| part.to.0),
            "moves": moves.collect::<Vec<_>>(),
            "groups": groups.collect::<Vec<_>>(),
        })
    }

    /// Shows progress until all moves started up to epoch `begun` have ended.
    async fn follow(
        &self,
        begun: Epoch,
        service: &dyn ClusterService,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        writeln!(
            console.errors,
            "Ctrl-C only stops the progress display; `facteur group cancel-moves` cancels the remaining \
             moves"
        )?;
        let mut progress = Progress::begin("parts", console);
        let end = loop {
            let snapshot = ClusterSnapshot::take(service).await?;
            // The connected node may not have seen the new moves yet.
            if snapshot.topology.epoch >= begun {
                let remaining = self.remaining(&snapshot);
                progress.show(&remaining, console)?;
                if remaining.is_empty() {
                    break snapshot.0.topology;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        progress.end();
        let left = |part: &SlotBatch| {
            let slots = part.slots.iter();
            slots.filter(|slot| end.slots.group_of(*slot) != part.to).count()
        };
        let left: usize = self.parts.iter().map(left).sum();
        match left {
            0 => Ok(()),
            left => Err(CliError::SlotsLeft(left)),
        }
    }

    /// Returns the unfinished parts. Parts move sequentially, so growth of the destination beyond the finished parts is
    /// attributed to the next one.
    fn remaining(&self, now: &ClusterSnapshot) -> Vec<Part> {
        let mut remaining = Vec::new();
        let mut arrived = self
            .parts
            .first()
            .map_or(0, |part| now.size(part.to).saturating_sub(self.snapshot.size(part.to)));
        for part in &self.parts {
            let bytes = self.bytes(part);
            let copied = arrived.min(bytes);
            arrived -= copied;
            if now.topology.moves.values().any(|moved| moved.slots == part.slots) {
                remaining.push(Part {
                    name: format!("{} of group {}", counted(part.slots.len(), "slot"), part.from.0),
                    bytes,
                    copied,
                    begun: remaining.is_empty(),
                });
            }
        }
        remaining
    }
}
