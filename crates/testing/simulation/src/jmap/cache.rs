//! A client that keeps a cache by RFC 8620 §5, and believes exactly what it is told.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::client::JmapClient;
use crate::random::Random;

const TYPES: [&str; 3] = ["Mailbox", "Thread", "Email"];
const KEYWORDS: [&str; 4] = ["$seen", "$flagged", "$answered", "$todo"];
/// The errors that a fault of the cluster explains.
const OF_FAULTS: [&str; 2] = ["serverUnavailable", "serverPartialFail"];

/// The objects of one type.
#[derive(Clone, Default, PartialEq, Debug)]
struct Objects {
    state: Option<String>,
    all: BTreeMap<String, Value>,
}

/// The client.
pub struct JmapCache {
    client: JmapClient,
    random: Random,
    objects: BTreeMap<&'static str, Objects>,
    query: Value,
    /// The state and the result of the query.
    list: Option<(String, Vec<String>)>,
    lost_states: u32,
    /// Whether the cluster has no fault. Like a real webmail, the client then repeats nothing, so every failure counts.
    pub is_healthy: bool,
    /// The errors that no fault explains.
    faults: Vec<String>,
}

fn strings(list: &Value) -> impl Iterator<Item = String> + '_ {
    list.as_array().into_iter().flatten().filter_map(|id| Some(id.as_str()?.to_owned()))
}

impl JmapCache {
    /// Returns a client with an empty cache.
    #[must_use]
    pub fn new(client: JmapClient, mut random: Random) -> Self {
        let filters =
            [json!(null), json!({ "notKeyword": "$seen" }), json!({ "someInThreadHaveKeyword": "$flagged" })];
        let query = json!({
            "filter": random.pick(&filters),
            "sort": [{ "property": random.pick(&["receivedAt", "size"]), "isAscending": random.chance(50) }],
            "collapseThreads": random.chance(50),
        });
        Self {
            client,
            random,
            objects: TYPES.map(|name| (name, Objects::default())).into(),
            query,
            list: None,
            lost_states: 0,
            is_healthy: false,
            faults: Vec::new(),
        }
    }

    /// Returns how often it was told that changes cannot be calculated.
    #[must_use]
    pub fn lost_states(&self) -> u32 {
        self.lost_states
    }

    /// Returns for each Email the last parts of its mailboxes' names, and whether it is flagged.
    #[must_use]
    pub fn copies(&self) -> BTreeMap<String, (BTreeSet<String>, bool)> {
        let name = |id: &String| Some(self.objects["Mailbox"].all.get(id)?["name"].as_str()?.to_owned());
        let copies = self.objects["Email"].all.iter().map(|(id, email)| {
            let mailboxes = email["mailboxIds"].as_object().into_iter().flat_map(Map::keys);
            (id.clone(), (mailboxes.filter_map(name).collect(), email["keywords"]["$flagged"] == true))
        });
        copies.collect()
    }

    /// Takes a random step, which may fail.
    pub async fn step(&mut self) {
        match self.random.below(10) {
            _ if self.objects["Mailbox"].state.is_none() => self.synchronise("Mailbox").await,
            0 => self.synchronise("Thread").await,
            1 => self.synchronise("Mailbox").await,
            2 | 3 => self.synchronise("Email").await,
            4 => self.refresh_list().await,
            5 => self.change_mailbox().await,
            6 | 7 => self.create().await,
            _ => self.edit().await,
        };
    }

    /// Brings the cache up to date, and compares it with a new one. Nobody may change the account meanwhile.
    ///
    /// # Errors
    /// The difference, or an unexpected response.
    pub async fn converge(&mut self) -> Result<(), String> {
        let mut fresh = Self::new(self.client.clone(), self.random.fork());
        fresh.query = self.query.clone();
        for cache in [&mut *self, &mut fresh] {
            for name in TYPES {
                cache.synchronise(name).await.ok_or(format!("failed to synchronise: {:?}", cache.faults))?;
            }
            cache.refresh_list().await.ok_or("failed to query")?;
        }
        if (&self.objects, &self.list) != (&fresh.objects, &fresh.list) {
            return Err(format!(
                "the cache has {:?}\nthe server has {:?}",
                (&self.objects, &self.list),
                (&fresh.objects, &fresh.list)
            ));
        }
        let ids = fresh.objects["Email"].all.values().filter_map(|email| email["messageId"][0].as_str());
        let ids = Vec::from_iter(ids);
        if BTreeSet::from_iter(&ids).len() != ids.len() {
            return Err(format!("an Email was created twice: {ids:?}"));
        }
        self.faults.pop().map_or(Ok(()), Err)
    }

    /// Returns a response that is no error, or `cannotCalculateChanges`.
    async fn call(&mut self, name: &str, arguments: Value) -> Option<Value> {
        let Some(response) = self.client.call(name, arguments.clone()).await else {
            self.faults.extend(self.is_healthy.then(|| format!("{name} {arguments}: no response")));
            return None;
        };
        match response["type"].as_str() {
            None => return Some(response),
            Some("cannotCalculateChanges") => {
                self.lost_states += 1;
                return Some(response);
            }
            Some("stateMismatch") if arguments["ifInState"].is_string() => {}
            Some(kind) if OF_FAULTS.contains(&kind) && !self.is_healthy => {}
            Some(_) => self.faults.push(format!("{name} {arguments}: {response}")),
        }
        None
    }

    async fn get(&mut self, name: &str, ids: Option<&[String]>) -> Option<Objects> {
        let properties = (name == "Email").then_some(["mailboxIds", "keywords", "threadId", "messageId"]);
        let response =
            self.call(&format!("{name}/get"), json!({ "ids": ids, "properties": properties })).await?;
        let all = response["list"]
            .as_array()?
            .iter()
            .filter_map(|object| Some((object["id"].as_str()?.to_owned(), object.clone())));
        Some(Objects { state: Some(response["state"].as_str()?.to_owned()), all: all.collect() })
    }

    async fn synchronise(&mut self, name: &'static str) -> Option<()> {
        while let Some(state) = self.objects[name].state.clone() {
            let limit = self.random.pick(&[1, 3, 100]).copied();
            let changes = self
                .call(&format!("{name}/changes"), json!({ "sinceState": state, "maxChanges": limit }))
                .await?;
            let Some(state) = changes["newState"].as_str() else {
                break;
            };
            let changed = Vec::from_iter(strings(&changes["created"]).chain(strings(&changes["updated"])));
            let (fetched, objects) = (self.get(name, Some(&changed)).await?, self.objects.get_mut(name)?);
            for id in changed.into_iter().chain(strings(&changes["destroyed"])) {
                objects.all.remove(&id);
            }
            objects.all.extend(fetched.all);
            objects.state = Some(state.to_owned());
            if changes["hasMoreChanges"] == false {
                return Some(());
            }
        }
        let all = self.get(name, None).await?;
        self.objects.insert(name, all);
        Some(())
    }

    async fn refresh_list(&mut self) -> Option<()> {
        if let Some((state, mut ids)) = self.list.clone() {
            let mut arguments = self.query.clone();
            arguments["sinceQueryState"] = state.into();
            let changes = self.call("Email/queryChanges", arguments).await?;
            if let Some(state) = changes["newQueryState"].as_str() {
                let removed = BTreeSet::from_iter(strings(&changes["removed"]));
                ids.retain(|id| !removed.contains(id));
                for added in changes["added"].as_array()? {
                    let index = usize::try_from(added["index"].as_u64()?).ok()?;
                    ids.insert(index.min(ids.len()), added["id"].as_str()?.to_owned());
                }
                self.list = Some((state.to_owned(), ids));
                return Some(());
            }
        }
        let result = self.call("Email/query", self.query.clone()).await?;
        self.list = Some((result["queryState"].as_str()?.to_owned(), strings(&result["ids"]).collect()));
        Some(())
    }

    fn any(&mut self, name: &str) -> Option<String> {
        let all = &self.objects[name].all;
        all.keys().nth(self.random.index(all.len().max(1))).cloned()
    }

    /// Mostly INBOX, where the IMAP client works.
    fn any_mailbox(&mut self) -> Option<String> {
        let mut mailboxes = self.objects["Mailbox"].all.iter();
        let inbox = mailboxes.find(|(_, mailbox)| mailbox["role"] == "inbox")?.0.clone();
        self.random.chance(60).then_some(inbox).or_else(|| self.any("Mailbox"))
    }

    async fn create(&mut self) -> Option<()> {
        let mailboxes = json!({ self.any_mailbox()?: true, self.any_mailbox()?: true });
        // Some are too large for a log entry.
        let text = "some text\n".repeat(if self.random.chance(15) { 7000 } else { 1 });
        let email = json!({
            "mailboxIds": mailboxes,
            "messageId": [format!("{}@example.org", self.random.draw())],
            "references": [format!("thread-{}@example.org", self.random.below(3))],
            "textBody": [{ "partId": "1" }],
            "bodyValues": { "1": { "value": text } },
        });
        self.call("Email/set", json!({ "create": { "new": email } })).await.map(drop)
    }

    /// Applies a confirmed change to the cache, and skips its changes if the response continues the cached state.
    async fn edit(&mut self) -> Option<()> {
        let (id, mailbox, keyword) = (self.any("Email")?, self.any_mailbox()?, *self.random.pick(&KEYWORDS)?);
        let (kind, is_set) = (self.random.below(8), self.random.chance(60).then_some(true));
        let mut arguments = match kind {
            0 => json!({ "destroy": [id] }),
            1 | 2 => json!({ "update": { &id: { "mailboxIds": { mailbox: true } } } }),
            3 => json!({ "update": { &id: { format!("mailboxIds/{mailbox}"): is_set } } }),
            _ => json!({ "update": { &id: { format!("keywords/{keyword}"): is_set } } }),
        };
        let state = self.objects["Email"].state.clone()?;
        arguments["ifInState"] = json!(self.random.chance(20).then_some(&state));
        let (response, emails) = (self.call("Email/set", arguments).await?, self.objects.get_mut("Email")?);
        if response["oldState"] != state {
            return Some(());
        }
        if kind == 0 && response["destroyed"][0] == id {
            emails.all.remove(&id);
        } else if kind > 3 && response["updated"].get(&id).is_some() {
            let keywords = emails.all.get_mut(&id)?["keywords"].as_object_mut()?;
            keywords.remove(keyword);
            keywords.extend(is_set.map(|_| (keyword.to_owned(), true.into())));
        } else {
            return Some(());
        }
        emails.state = Some(response["newState"].as_str()?.to_owned());
        Some(())
    }

    async fn change_mailbox(&mut self) -> Option<()> {
        let (id, other, name) =
            (self.any("Mailbox")?, self.any("Mailbox"), format!("box-{}", self.random.draw()));
        let parent = other.filter(|_| self.random.chance(50));
        let arguments = match self.random.below(5) {
            0 => json!({ "destroy": [id], "onDestroyRemoveEmails": self.random.chance(50) }),
            1 => json!({ "update": { id: { "name": name, "parentId": parent } } }),
            2 => {
                json!({ "update": { id: { "sortOrder": self.random.below(5), "isSubscribed": self.random.chance(50) } } })
            }
            _ => json!({ "create": { "new": { "name": name, "parentId": parent } } }),
        };
        self.call("Mailbox/set", arguments).await.map(drop)
    }
}
