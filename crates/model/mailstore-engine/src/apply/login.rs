//! Commands on login rules and app passwords.

use super::Abort;
use super::workspace::Workspace;
use crate::layout::key;
use crate::layout::login::{AppPasswords, encode_rules};
use crate::read;
use mailstore::Rejection;
use mailstore::border::{AccountMarks, BorderError};
use mailstore::limits::APP_PASSWORDS_MAX;
use mailstore::login::{
    AppPassword, AppPasswordError, AppPasswordNumber, LoginChange, LoginRules, NewAppPassword,
    ProtocolSwitch, Protocols,
};

pub(super) fn change(work: &mut Workspace<'_>, change: &LoginChange) -> Result<(), Abort> {
    match change {
        LoginChange::SetRules(rules) => set_rules(work, rules),
        LoginChange::ChangeRules(change) => {
            set_rules(work, &change.applied_to(&read::login_rules(work.stored())?))
        }
        LoginChange::RecordLogin(time) => {
            let mut last = read::last_use_row(work.stored())?;
            last.login = last.login.max(Some(*time));
            work.put(key::LAST_LOGIN.to_vec(), last.encode());
            Ok(())
        }
        LoginChange::RecordUse(time) => {
            let mut last = read::last_use_row(work.stored())?;
            last.other = last.other.max(Some(*time));
            work.put(key::LAST_LOGIN.to_vec(), last.encode());
            Ok(())
        }
        LoginChange::AddAppPassword(new) => add(work, new),
        LoginChange::RecordAppPasswordUse(number) => {
            let now = work.counters.log_time;
            change_one(work, *number, |passwords, at| passwords[at].used = Some(now))
        }
        LoginChange::RemoveAppPassword(number) => change_one(work, *number, |passwords, at| {
            passwords.remove(at);
        }),
    }
}

/// Switches protocols. One that is off stays with whoever switched it off, unless the site does so again.
pub(super) fn switch(
    work: &mut Workspace<'_>,
    switch: ProtocolSwitch,
    is_by_customer: bool,
) -> Result<(), Abort> {
    let mut rules = read::login_rules(work.stored())?;
    let allowed = rules.protocols.bits();
    let on = switch.on.bits();
    let off = switch.off.bits();
    let marks = &mut work.profile.marks;
    if is_by_customer && on & !allowed & !marks.protocols_of_customer().bits() != 0 {
        return Err(Rejection::from(BorderError::ImposedBySite).into());
    }
    let changes_hands = Protocols::from_bits(if is_by_customer { off & allowed } else { off });
    marks.set(AccountMarks::switched_off_by_customer(changes_hands), is_by_customer);
    marks.set(AccountMarks::switched_off_by_help_desk(switch.off), false);
    rules.protocols = Protocols::from_bits((allowed | on) & !off);
    set_rules(work, &rules)
}

fn set_rules(work: &mut Workspace<'_>, rules: &LoginRules) -> Result<(), Abort> {
    work.profile.marks.set(AccountMarks::switched_off_by_customer(rules.protocols), false);
    work.profile.marks.set(AccountMarks::switched_off_by_help_desk(rules.protocols), false);
    if read::login_rules(work.stored())? != *rules {
        work.put(key::LOGIN_RULES.to_vec(), encode_rules(rules));
        // End all sessions; clients that are still allowed reconnect automatically.
        work.profile.credentials_version = work.profile.credentials_version.saturating_add(1);
    }
    Ok(())
}

fn add(work: &mut Workspace<'_>, new: &NewAppPassword) -> Result<(), Abort> {
    let AppPasswords { last, mut passwords } = read::app_passwords_row(work.stored())?;
    if passwords.iter().any(|known| known.name == new.name) {
        return Err(Rejection::from(AppPasswordError::Exists).into());
    }
    if passwords.len() >= APP_PASSWORDS_MAX {
        return Err(Rejection::from(AppPasswordError::TooMany).into());
    }
    let last = last.saturating_add(1);
    passwords.push(AppPassword {
        number: AppPasswordNumber(last),
        name: new.name.clone(),
        protocols: new.protocols,
        credentials: new.credentials.clone(),
        created: work.counters.log_time,
        used: None,
    });
    work.put(key::APP_PASSWORDS.to_vec(), AppPasswords { last, passwords }.encode());
    Ok(())
}

/// Calls `change` with the list and the index of one app password, and stores the result.
fn change_one(
    work: &mut Workspace<'_>,
    number: AppPasswordNumber,
    change: impl FnOnce(&mut Vec<AppPassword>, usize),
) -> Result<(), Abort> {
    let mut row = read::app_passwords_row(work.stored())?;
    let at = row.passwords.iter().position(|password| password.number == number);
    let at = at.ok_or(Rejection::from(AppPasswordError::Missing))?;
    change(&mut row.passwords, at);
    work.put(key::APP_PASSWORDS.to_vec(), row.encode());
    Ok(())
}
