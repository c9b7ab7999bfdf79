//! Sieve scripts.

use bytes::Bytes;

use super::Abort;
use super::workspace::Workspace;
use crate::layout::{key, raw_value, script as script_rows};
use crate::read;
use mailstore::error::{DecodeError, Rejection, TableError};
use mailstore::limits::SCRIPTS_MAX;
use mailstore::reply::Reply;
use mailstore::script::{FailedScript, Script, ScriptCommand, ScriptList, ScriptName};

pub(super) fn run(work: &mut Workspace<'_>, command: &ScriptCommand) -> Result<Reply, Abort> {
    let mut list = read::scripts(work.stored())?;
    match command {
        ScriptCommand::Put { name, content, replace } => {
            if !replace && list.sizes.contains_key(name) {
                return Err(Rejection::ScriptExists.into());
            }
            put(work, &mut list, name, content)?;
            list.failures.remove(name);
        }
        ScriptCommand::Delete { name } => {
            if list.active.as_ref() == Some(name) {
                return Err(Rejection::ScriptActive.into());
            }
            list.sizes.remove(name).ok_or(Rejection::NoSuchScript)?;
            list.failures.remove(name);
            work.delete(key::script(name));
        }
        ScriptCommand::Rename { from, to } => {
            let size = *list.sizes.get(from).ok_or(Rejection::NoSuchScript)?;
            if list.sizes.contains_key(to) {
                return Err(Rejection::ScriptExists.into());
            }
            let content = work.stored().get(&key::script(from))?;
            work.put(key::script(to), content.ok_or(DecodeError::Missing("script"))?);
            work.delete(key::script(from));
            list.sizes.remove(from);
            if work.has_remedies {
                list.ids.insert(to.clone(), list.id(from));
            }
            list.sizes.insert(to.clone(), size);
            if list.withheld.remove(from) {
                list.withheld.insert(to.clone());
            }
            let failure = list.failures.remove(from);
            list.failures.extend(failure.map(|failure| (to.clone(), failure)));
            if list.active.as_ref() == Some(from) {
                list.active = Some(to.clone());
            }
        }
        ScriptCommand::Activate(name) => {
            if name.as_ref().is_some_and(|name| !list.sizes.contains_key(name)) {
                return Err(Rejection::NoSuchScript.into());
            }
            list.active.clone_from(name);
            if let Some(name) = name
                && list.withheld.remove(name)
            {
                list.failures.remove(name);
            }
        }
    }
    put_list(work, &list);
    Ok(Reply::Done)
}

fn put(
    work: &mut Workspace<'_>,
    list: &mut ScriptList,
    name: &ScriptName,
    content: &Bytes,
) -> Result<(), Rejection> {
    list.check_space(name, content.len() as u64)?;
    let size = u32::try_from(content.len()).map_err(|_| Rejection::ScriptTooLarge)?;
    // A renamed script keeps the ID of its first name.
    while list.ids.iter().any(|(other, id)| other != name && *id == list.id(name)) {
        list.ids.insert(name.clone(), list.id(name).wrapping_add(1));
    }
    list.sizes.insert(name.clone(), size);
    list.withheld.remove(name);
    work.put(key::script(name), raw_value::encode(content));
    Ok(())
}

/// Imports a script. An existing script with the same name and different content is kept under a free name.
pub(super) fn import(work: &mut Workspace<'_>, new: &Script) -> Result<Reply, Abort> {
    let mut list = read::scripts(work.stored())?;
    if add_imported(work, &mut list, new)? {
        put_list(work, &list);
    }
    Ok(Reply::Done)
}

/// Like [`import`], but the script ends up inactive and [withheld](ScriptList::withheld).
pub(super) fn import_withheld(work: &mut Workspace<'_>, new: &Script) -> Result<Reply, Abort> {
    let mut list = read::scripts(work.stored())?;
    add_imported(work, &mut list, new)?;
    list.active = list.active.filter(|name| *name != new.name);
    list.withheld.insert(new.name.clone());
    put_list(work, &list);
    Ok(Reply::Done)
}

/// Returns `false` if the account has the script already.
fn add_imported(work: &mut Workspace<'_>, list: &mut ScriptList, new: &Script) -> Result<bool, Abort> {
    if let Some(known) = read::script(work.stored(), &new.name)? {
        if known == new.content {
            return Ok(false);
        }
        let is_free = |name: &ScriptName| !list.sizes.contains_key(name);
        let mut others =
            (1..=SCRIPTS_MAX).map(|number| ScriptName::parse(&format!("{} ({number})", new.name)));
        let other = others.find_map(|name| name.filter(is_free));
        let other = other.ok_or(Rejection::ScriptExists)?;
        put(work, list, &other, &known)?;
        if list.withheld.contains(&new.name) {
            list.withheld.insert(other);
        }
    }
    put(work, list, &new.name, &new.content)?;
    Ok(true)
}

/// Leaves all scripts inactive and [withheld](ScriptList::withheld).
pub(super) fn withhold_all(work: &mut Workspace<'_>) -> Result<(), TableError> {
    let mut list = read::scripts(work.stored())?;
    list.active = None;
    list.withheld = list.sizes.keys().cloned().collect();
    put_list(work, &list);
    Ok(())
}

/// Records why a script failed, unless it has been removed since.
pub(super) fn record_failure(work: &mut Workspace<'_>, failed: &FailedScript) -> Result<(), TableError> {
    let mut list = read::scripts(work.stored())?;
    if list.sizes.contains_key(&failed.name) {
        list.failures.insert(failed.name.clone(), failed.failure.clone());
        put_list(work, &list);
    }
    Ok(())
}

fn put_list(work: &mut Workspace<'_>, list: &ScriptList) {
    work.put(key::SCRIPTS.to_vec(), script_rows::encode(list));
}
