// The parts of the REST API's objects that the console reads. A test compares them with the OpenAPI document.

/** @template T @typedef {{items: T[], next: string?, partial?: boolean}} Page */
/** @typedef {{storage_bytes: number?, messages: number?}} Quota */
/** @typedef {{storage_bytes: number, messages: number}} Usage */
/** @typedef {{name: string, role: string, domains: string[], issuer: string?, expires: string}} Token */
/**
 * @typedef {{id: string, address: string, state: "active" | "suspended" | "removed", suspended_by_domain: boolean,
 *   aliases: string[], quota: Quota, usage: Usage, created: string, last_login: string?, from_source: boolean, shared: boolean,
 *   protocols: Record<string, boolean>, networks: string[], temporary_password: boolean, purge_after: string?,
 *   inventory?: Inventory | Error | null}} Account The screen adds the inventory.
 */
/**
 * @typedef {{name: string, default_quota: Quota, accounts_max: number?, assigned_bytes_max: number?, suspended: boolean,
 *   unfinished: boolean, alias_of: string?, hosted: boolean, accounts: number, teams: number, assigned_bytes: number}} Domain
 */
/** @typedef {{id: string, address: string, team: boolean, removed: boolean}} Holder */
/** @typedef {{address: string, holder: Holder?}} HeldAddress */
/** @typedef {{targets: string[], pending?: string[], inactive?: string[]}} Targets */
/** @typedef {Targets & {id: string, address: string, from_source: boolean}} Team */
/** @typedef {Targets & {keep_copy: boolean}} Forward */
/** @typedef {{items: {address: string, state: string}[]}} Members */
/** @typedef {{subject: string?, text: string, start: string?, end: string?}} Vacation */
/** @typedef {{name: string, protocols: string[], created: string, used: string?}} AppPassword */
/** @typedef {{id: string, protocol: string, client: string, master: string?, since: string}} MailSession */
/** @typedef {Usage & {name: string, special_use: string[], trash: boolean, marked_deleted: number}} Mailbox */
/**
 * @typedef {{kind: string, name: string?, mailbox: string?, targets: string[], unknown_targets: boolean, detail: string?,
 *   count: number?, replies: boolean}} InventoryItem
 */
/**
 * @typedef {{items: InventoryItem[], omitted: number, external_password: boolean, recipients_per_hour: number?,
 *   secured: string?, no_password: boolean?, scheduled_messages: number?}} Inventory
 */
/**
 * @typedef {{party: string?, name: string?, protocol: string?, address: string?, program: string?,
 *   app_password: string?}} Actor
 */
/**
 * @typedef {{kind: string, time: string, until: string, count: number, actor: Actor, mailbox: string?, to_mailbox: string?,
 *   size_bytes: number?, sender: string?, recipient: string?, transaction: string?, script: string?, line: number?,
 *   detail: string?}} HistoryItem
 */
/** @typedef {{items: HistoryItem[], next: string?, complete_since: Record<string, string>}} HistoryPage */
/**
 * @typedef {{messages: number, mailboxes: {name: string, deleted: string, messages: number}[],
 *   latest: {uid: number?, mailbox: string?, deleted: string, size_bytes: number, sender: string, subject: string}[]}} DeletedMail
 */
/** @typedef {{address: string, messages: number, withheld: number, subjects: string[]}} Sender */
/**
 * @typedef {{searched: number, accounts: number, messages: number, gone: number, withheld: number, storage_bytes: number,
 *   evicted_bytes: number, evicted_messages: number, matches: {mailbox: string, messages: number}[], senders: Sender[],
 *   before: string?, next: string?, failures: {account: string?, reason: string, code: string?, values?: string[]}[]}} Totals
 */
/**
 * @typedef {{time: string, accounts: number, storage_bytes: number, messages: number, nearly_full: number, dormant: number,
 *   suspended: number}} Summary
 */
/**
 * @typedef {{name: string, zone: string, site: string, state: string, version: string, leads: number, replicas: number,
 *   used_percent: number?, free_bytes: number?, console_url: string?}} StorageNode
 */
/**
 * @typedef {{findings: {text: string, advice: string, command: string, on: string?}[], nodes: StorageNode[],
 *   proxies: number, groups: number, mail_bytes: number?, queued_mail: number?, unavailable_percent: number?,
 *   empty: boolean, moves: {group: number, from: string?, to: string?, mail_bytes: number?}[],
 *   splits: {group: number, new_group: number?, slots_left: number, waits_because: string?}[],
 *   backup: {age_seconds: number?, failing: boolean}?, second_site: {name: string, lag_seconds: number?}?}} Cluster
 */
/** @typedef {{cluster: Cluster, totals: {domains: number, accounts: number}?}} Site */

export {};
