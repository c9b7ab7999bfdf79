//! What the standard methods of all types have in common (RFC 8620 §5).

use std::collections::{BTreeMap, HashSet};

use mailstore::ModSeq;
use mailstore::emails::query::window_start;
use mailstore::emails::{ObjectChanges, ObjectType};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::limits::{COMPARATORS_MAX, CONDITIONS_MAX, FILTER_DEPTH_MAX, OBJECTS_MAX, PROPERTIES_MAX};
use crate::session::COLLATION;

pub(super) const CANNOT_CALCULATE: MethodError = MethodError::bare("cannotCalculateChanges");

pub(super) type Object = Map<String, Value>;

/// Removes an argument that only one type has.
pub(super) fn take<T: DeserializeOwned + Default>(
    arguments: &mut Arguments,
    name: &str,
) -> Result<T, MethodError> {
    let given = arguments.remove(name).filter(|value| !value.is_null()).map(serde_json::from_value);
    given
        .transpose()
        .map(Option::unwrap_or_default)
        .map_err(|error| MethodError::arguments(format!("{name}: {:.200}", error.to_string())))
}

pub(super) fn or_null(map: Object) -> Value {
    if map.is_empty() { Value::Null } else { map.into() }
}

pub(super) fn check_count(count: usize) -> Result<(), MethodError> {
    if count > OBJECTS_MAX {
        Err(MethodError::too_large(format!("a call takes at most {OBJECTS_MAX} objects")))
    } else {
        Ok(())
    }
}

pub(super) fn check_properties(properties: &[String]) -> Result<(), MethodError> {
    if properties.len() > PROPERTIES_MAX {
        Err(MethodError::too_large(format!("a call takes at most {PROPERTIES_MAX} properties")))
    } else {
        Ok(())
    }
}

pub(super) fn unknown_property(name: &str) -> MethodError {
    MethodError::arguments(format!("there is no property {name:.100}"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Get {
    pub(super) ids: Option<Vec<String>>,
    pub(super) properties: Option<Vec<String>>,
}

impl Get {
    /// Parses the arguments, and leaves each ID once, with the references to creations resolved.
    pub(super) fn parse(call: &Call<'_>, arguments: Arguments) -> Result<Self, MethodError> {
        let mut get: Self = call.parse(arguments)?;
        check_properties(get.properties.as_deref().unwrap_or_default())?;
        if let Some(given) = &get.ids {
            check_count(given.len())?;
            let mut seen = HashSet::new();
            get.ids = Some(
                given.iter().map(|id| call.id(id)).filter(|id| seen.insert(*id)).map(str::to_owned).collect(),
            );
        }
        Ok(get)
    }

    /// Answers from objects that have all their properties, which are these.
    pub(super) fn respond(
        self,
        call: &mut Call<'_>,
        state: &str,
        known: &[&str],
        objects: Vec<Value>,
    ) -> MethodResult {
        if let Some(unknown) = self.properties.iter().flatten().find(|name| !known.contains(&name.as_str())) {
            return Err(unknown_property(unknown));
        }
        let mut list = objects;
        let mut not_found = Vec::new();
        if let Some(ids) = self.ids {
            let mut by_id: BTreeMap<_, _> =
                list.drain(..).map(|object| (id_of(&object).to_owned(), object)).collect();
            for id in ids {
                match by_id.remove(&id) {
                    Some(object) => list.push(object),
                    None => not_found.push(id),
                }
            }
        }
        if let Some(wanted) = &self.properties {
            for object in list.iter_mut().filter_map(Value::as_object_mut) {
                object.retain(|name, _| name == "id" || wanted.contains(name));
            }
        }
        kept(call, object([("state", state.into()), ("list", list.into()), ("notFound", not_found.into())]))
    }
}

/// Builds an object without copying its values, as `json!` would.
pub(super) fn object<const N: usize>(members: [(&str, Value); N]) -> Value {
    members.into_iter().collect()
}

pub(super) fn id_of(object: &Value) -> &str {
    object["id"].as_str().unwrap_or_default()
}

/// Reserves the memory of a response.
pub(super) fn kept(call: &mut Call<'_>, response: Value) -> MethodResult {
    call.memory.keep(&response).map(|()| response)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Changes {
    pub(super) since_state: String,
    max_changes: Option<std::num::NonZeroU64>,
}

impl Changes {
    pub(super) fn objects_max(&self) -> usize {
        let wanted = self.max_changes.and_then(|count| usize::try_from(count.get()).ok());
        // A client passes the IDs on to a /get.
        wanted.unwrap_or(OBJECTS_MAX).min(OBJECTS_MAX)
    }

    pub(super) fn respond(
        &self,
        state: &str,
        has_more: bool,
        [created, updated, destroyed]: [Vec<String>; 3],
    ) -> Value {
        json!({
            "oldState": self.since_state, "newState": state, "hasMoreChanges": has_more,
            "created": created, "updated": updated, "destroyed": destroyed,
        })
    }

    /// Answers for a type without a log, which can only tell that nothing has changed.
    pub(super) fn unless_changed(&self, state: &str) -> MethodResult {
        (self.since_state == state)
            .then(|| self.respond(state, false, Default::default()))
            .ok_or(CANNOT_CALCULATE)
    }
}

/// Returns the changes that the account's log has.
pub(super) async fn logged_changes(
    call: &mut Call<'_>,
    of: ObjectType,
    since: &str,
    objects_max: u64,
) -> Result<ObjectChanges, MethodError> {
    let since = ids::parse_state(since).ok_or(CANNOT_CALCULATE)?;
    let emails = &call.user.service.parts.emails;
    let visit = match of {
        ObjectType::Mailbox => Box::pin(call.user.visit()).await?,
        ObjectType::Thread | ObjectType::Email => None,
    };
    let convert = |state| visit.as_ref().map_or(state, |visit| visit.convert(state));
    let since = convert(since);
    let changes = call.user.call("object_changes", |caller| async move {
        emails.object_changes(&caller, of, since, objects_max).await
    });
    let changes = changes.await?.ok_or(CANNOT_CALCULATE)?;
    Ok(ObjectChanges { state: convert(changes.state), ..changes })
}

/// Answers /changes from the log. Also returns whether only counts have changed.
pub(super) async fn changes(
    call: &mut Call<'_>,
    of: ObjectType,
    arguments: Arguments,
) -> Result<(Value, bool), MethodError> {
    let request: Changes = call.parse(arguments)?;
    let found = logged_changes(call, of, &request.since_state, request.objects_max() as u64).await?;
    let mailboxes = call.user.mailbox_ids();
    let lists = [found.created, found.updated, found.destroyed]
        .map(|list| list.into_iter().map(|id| ids::object(of, id, mailboxes)).collect());
    Ok((kept(call, request.respond(&ids::state(found.state), found.has_more, lists))?, found.has_only_counts))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Query {
    #[serde(default)]
    pub(super) filter: Value,
    #[serde(default)]
    pub(super) sort: Vec<Comparator>,
    #[serde(default)]
    pub(super) position: i64,
    pub(super) anchor: Option<String>,
    #[serde(default)]
    pub(super) anchor_offset: i64,
    pub(super) limit: Option<u64>,
    #[serde(default)]
    calculate_total: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct QueryChanges {
    #[serde(default)]
    pub(super) filter: Value,
    #[serde(default)]
    pub(super) sort: Vec<Comparator>,
    pub(super) since_query_state: String,
    max_changes: Option<usize>,
    /// `upToId` is ignored: it only allows a server to leave out changes.
    #[serde(rename = "upToId")]
    _up_to_id: Option<String>,
    #[serde(default)]
    calculate_total: bool,
}

/// A sort criterion. It has further properties where a type defines them, and some clients add their own.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Comparator {
    pub(super) property: String,
    is_ascending: Option<bool>,
    collation: Option<String>,
    pub(super) keyword: Option<String>,
}

impl Comparator {
    pub(super) fn is_descending(&self) -> bool {
        self.is_ascending == Some(false)
    }
}

/// Checks that each comparator has one of these properties, and no other collation.
pub(super) fn check_sort(sort: &[Comparator], properties: &[&str]) -> Result<(), MethodError> {
    let is_supported = |comparator: &Comparator| {
        properties.contains(&comparator.property.as_str())
            && comparator.collation.as_deref().is_none_or(|name| name.is_empty() || name == COLLATION)
    };
    (sort.len() <= COMPARATORS_MAX && sort.iter().all(is_supported))
        .ok_or(MethodError::bare("unsupportedSort"))
}

impl Query {
    /// Answers with a window of a list.
    pub(super) fn page(&self, call: &mut Call<'_>, state: &str, mut ids: Vec<String>) -> MethodResult {
        let anchor = self.anchor.as_ref().map(|anchor| {
            ids.iter().position(|id| id == call.id(anchor)).ok_or(MethodError::bare("anchorNotFound"))
        });
        let total = ids.len();
        let anchor = anchor.transpose()?;
        let start =
            window_start(if anchor.is_some() { self.anchor_offset } else { self.position }, anchor, total);
        ids.drain(..start.min(total));
        ids.truncate(self.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX));
        kept(call, self.respond(state, start as u64, total as u64, ids))
    }

    pub(super) fn respond(&self, state: &str, position: u64, total: u64, ids: Vec<String>) -> Value {
        let mut response = json!({ "queryState": state, "canCalculateChanges": true, "position": position });
        response["ids"] = ids.into();
        with_total(response, self.calculate_total.then_some(total))
    }
}

impl QueryChanges {
    pub(super) fn respond(
        &self,
        state: &str,
        total: u64,
        removed: Vec<String>,
        added: Vec<(u64, String)>,
    ) -> MethodResult {
        if self.max_changes.is_some_and(|count| removed.len() + added.len() > count) {
            return Err(MethodError::bare("tooManyChanges"));
        }
        let mut response = json!({ "oldQueryState": self.since_query_state, "newQueryState": state });
        response["removed"] = removed.into();
        response["added"] =
            added.into_iter().map(|(index, id)| json!({ "id": id, "index": index })).collect();
        Ok(with_total(response, self.calculate_total.then_some(total)))
    }
}

fn with_total(mut response: Value, total: Option<u64>) -> Value {
    if let Some(total) = total {
        response["total"] = total.into();
    }
    response
}

/// The operator of a filter.
#[derive(Clone, Copy)]
pub(super) enum Operator {
    And,
    Or,
    Not,
}

/// How the filters of one type are built. A condition with several properties is the conjunction of them.
pub(super) trait FilterBuilder {
    type Filter;

    fn condition(&mut self, property: &str, value: &Value) -> Result<Self::Filter, MethodError>;

    fn combine(&mut self, operator: Operator, operands: Vec<Self::Filter>) -> Self::Filter;
}

pub(super) fn build_filter<B: FilterBuilder>(
    filter: &Value,
    builder: &mut B,
) -> Result<B::Filter, MethodError> {
    build_nested(filter, builder, 0, &mut 0)
}

fn build_nested<B: FilterBuilder>(
    filter: &Value,
    builder: &mut B,
    depth: usize,
    count: &mut usize,
) -> Result<B::Filter, MethodError> {
    let members = match filter {
        Value::Null if depth == 0 => return Ok(builder.combine(Operator::And, Vec::new())),
        Value::Object(members) => members,
        _ => return Err(MethodError::arguments("a filter is an object")),
    };
    *count += members.len().max(1);
    if depth > FILTER_DEPTH_MAX || *count > CONDITIONS_MAX {
        return Err(unsupported_filter("the filter is too large"));
    }
    let Some(operator) = members.get("operator") else {
        let conditions = members
            .iter()
            .map(|(property, value)| builder.condition(property, value))
            .collect::<Result<_, _>>()?;
        return Ok(builder.combine(Operator::And, conditions));
    };
    let operator = match operator.as_str() {
        Some("AND") => Operator::And,
        Some("OR") => Operator::Or,
        Some("NOT") => Operator::Not,
        _ => return Err(MethodError::arguments("an operator is AND, OR or NOT")),
    };
    let operands = members
        .get("conditions")
        .and_then(Value::as_array)
        .ok_or_else(|| MethodError::arguments("an operator needs conditions"))?;
    let operands = operands
        .iter()
        .map(|operand| build_nested(operand, builder, depth + 1, &mut *count))
        .collect::<Result<_, _>>()?;
    Ok(builder.combine(operator, operands))
}

pub(super) fn unsupported_filter(description: impl Into<crate::error::Text>) -> MethodError {
    MethodError::new("unsupportedFilter", description)
}

/// Returns the value of a filter's property.
pub(super) fn operand<T: DeserializeOwned>(property: &str, value: &Value) -> Result<T, MethodError> {
    T::deserialize(value).map_err(|_| MethodError::arguments(format!("the filter has an invalid {property}")))
}

/// Tests one object as the filter is built.
pub(super) struct Matcher<F>(pub(super) F);

impl<F: FnMut(&str, &Value) -> Result<bool, MethodError>> FilterBuilder for Matcher<F> {
    type Filter = bool;

    fn condition(&mut self, property: &str, value: &Value) -> Result<bool, MethodError> {
        self.0(property, value)
    }

    fn combine(&mut self, operator: Operator, operands: Vec<bool>) -> bool {
        match operator {
            Operator::And => !operands.contains(&false),
            Operator::Or => operands.contains(&true),
            Operator::Not => !operands.contains(&true),
        }
    }
}

#[derive(Deserialize, Default)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Set {
    pub(super) if_in_state: Option<String>,
    pub(super) create: BTreeMap<String, Object>,
    pub(super) update: BTreeMap<String, Object>,
    pub(super) destroy: Vec<String>,
}

impl Set {
    pub(super) fn parse(call: &Call<'_>, arguments: Arguments) -> Result<Self, MethodError> {
        let mut set: Self = call.parse(arguments)?;
        check_count(set.create.len() + set.update.len() + set.destroy.len())?;
        let mut seen = HashSet::new();
        set.destroy.retain(|id| seen.insert(id.clone()));
        Ok(set)
    }
}

/// The outcome of a /set so far.
#[derive(Default)]
pub(super) struct SetResponse {
    if_in_state: Option<String>,
    old_state: Option<String>,
    /// The part of the modification sequence that the request has not caused.
    foreign_steps: Option<u64>,
    created: Object,
    updated: Object,
    destroyed: Vec<String>,
    not_created: Object,
    not_updated: Object,
    not_destroyed: Object,
}

impl SetResponse {
    pub(super) fn new(if_in_state: Option<String>) -> Self {
        Self { if_in_state, ..Self::default() }
    }

    /// Takes the state on which the next change is planned. Until the first has been made, that must be the one that the client expects.
    pub(super) fn observe(&mut self, call: &Call<'_>, state: String) -> Result<(), MethodError> {
        if call.may_have_changed && self.old_state.is_some() {
            return Ok(());
        }
        if self.if_in_state.as_ref().is_some_and(|expected| *expected != state) {
            return Err(MethodError::bare("stateMismatch"));
        }
        self.old_state = Some(state);
        Ok(())
    }

    /// Returns whether the next change must fail if the account has changed, even though it would do no harm.
    pub(super) fn is_conditional(&self, call: &Call<'_>) -> bool {
        self.if_in_state.is_some() && !call.may_have_changed
    }

    /// Separates the failures of one record from those of the call.
    pub(super) fn of_record<T>(
        &self,
        outcome: Result<T, Failure>,
    ) -> Result<Result<T, SetError>, MethodError> {
        match outcome {
            Ok(value) => Ok(Ok(value)),
            Err(Failure::Record(error)) => Ok(Err(error)),
            // Only `ifInState` makes a change depend on the whole account.
            Err(Failure::Conflict) if self.if_in_state.is_some() => Err(MethodError::bare("stateMismatch")),
            Err(Failure::Conflict) => Err(MethodError::unavailable("the account keeps changing")),
            Err(Failure::Call(error)) => Err(error),
        }
    }

    pub(super) fn record_creation(
        &mut self,
        call: &mut Call<'_>,
        name: String,
        outcome: Result<Value, Failure>,
    ) -> Result<(), MethodError> {
        match self.of_record(outcome)? {
            Ok(created) => {
                call.created_ids.insert(name.clone(), id_of(&created).to_owned());
                self.created.insert(name, created)
            }
            Err(error) => self.not_created.insert(name, error.into_value()),
        };
        Ok(())
    }

    /// `outcome` has the properties that the server has changed otherwise than requested, or null.
    pub(super) fn record_update(
        &mut self,
        id: String,
        outcome: Result<Value, Failure>,
    ) -> Result<(), MethodError> {
        match self.of_record(outcome)? {
            Ok(changed) => self.updated.insert(id, changed),
            Err(error) => self.not_updated.insert(id, error.into_value()),
        };
        Ok(())
    }

    pub(super) fn record_destruction(
        &mut self,
        id: String,
        outcome: Result<(), Failure>,
    ) -> Result<(), MethodError> {
        match self.of_record(outcome)? {
            Ok(()) => self.destroyed.push(id),
            Err(error) => {
                self.not_destroyed.insert(id, error.into_value());
            }
        }
        Ok(())
    }

    /// Returns whether no record has failed.
    pub(super) fn is_success(&self) -> bool {
        [&self.not_created, &self.not_updated, &self.not_destroyed].iter().all(|failed| failed.is_empty())
    }

    /// Reports a property that the call has changed as a side effect.
    pub(super) fn report(&mut self, id: String, property: &str, value: Value) {
        match self.created.values_mut().find(|created| id_of(created) == id) {
            Some(created) => created[property] = value,
            None => self.updated.entry(id).or_insert(Value::Null)[property] = value,
        }
    }

    /// Takes the account's modification sequence at the start of a call.
    pub(super) fn begin_at(&mut self, call: &Call<'_>, modseq: ModSeq) {
        self.foreign_steps = Some(modseq.0.wrapping_sub(call.own_steps));
    }

    /// Like [`finish`](Self::finish), but without the old state if others have made changes too: a client that has it takes the new one.
    pub(super) fn finish_at(mut self, call: &Call<'_>, new_state: String, modseq: ModSeq) -> Value {
        if self.foreign_steps != Some(modseq.0.wrapping_sub(call.own_steps)) {
            self.old_state.take_if(|old| *old != new_state);
        }
        self.finish(new_state)
    }

    pub(super) fn finish(self, new_state: String) -> Value {
        object([
            ("oldState", self.old_state.into()),
            ("newState", new_state.into()),
            ("created", or_null(self.created)),
            ("updated", or_null(self.updated)),
            ("destroyed", Some(self.destroyed).filter(|ids| !ids.is_empty()).into()),
            ("notCreated", or_null(self.not_created)),
            ("notUpdated", or_null(self.not_updated)),
            ("notDestroyed", or_null(self.not_destroyed)),
        ])
    }
}

/// Evaluates an awaited attempt until it meets no conflict, or too many.
macro_rules! without_conflict {
    ($attempt:expr) => {{
        let mut attempts = 1;
        loop {
            match $attempt {
                Err($crate::error::Failure::Conflict) if attempts < $crate::limits::CONFLICTS_MAX => {
                    attempts += 1
                }
                outcome => break outcome,
            }
        }
    }};
}
pub(super) use without_conflict;

/// Returns an object with the properties of a patch, none of which has parts that could be patched. Only `settable` ones may change.
pub(super) fn patched(mut current: Value, patch: &Object, settable: &[&str]) -> Result<Value, SetError> {
    let mut errors = Vec::new();
    for (name, value) in patch {
        match current.get_mut(name) {
            Some(own) if settable.contains(&name.as_str()) || own == value => *own = value.clone(),
            None if name.contains('/') => {
                return Err(SetError::new("invalidPatch", "this property has no parts to patch"));
            }
            _ => errors.push(SetError::property(name, "the property is unknown, or cannot be set")),
        }
    }
    SetError::merge(errors).map(|()| current)
}

/// Returns a property of a record. Null stands for the default.
pub(super) fn property<T: DeserializeOwned + Default>(record: &Value, name: &str) -> Result<T, SetError> {
    match &record[name] {
        Value::Null => Ok(T::default()),
        value => T::deserialize(value)
            .map_err(|error| SetError::property(name, format!("{:.200}", error.to_string()))),
    }
}

/// Returns the properties of a record that differ from what the client has asked for.
pub(super) fn differences(actual: &Value, requested: &Value) -> Value {
    let members = actual.as_object().into_iter().flatten();
    or_null(
        members
            .filter(|(name, value)| requested.get(name) != Some(value))
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect(),
    )
}
