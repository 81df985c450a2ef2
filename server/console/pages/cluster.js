// Polls the state of the cluster for all pages, and knows the permissions of the user.
import { call, decodeRange, rangeOfKey, rangeOfPrefix, session } from './api.js';
import { formatId, number, t } from './text.js';
import { sleep } from './ui.js';

export const WINDOW_MS = 300_000; // the members keep their samples this long
const POLL_MS = 2000;
const TRIES_MAX = 10;
const REHEARSAL_GRACE_MS_MIN = 3_600_000;
const HIDDEN_POLL_MS = 30_000; // often enough to keep the token valid

// The fields of GetClusterResponse (api/keel/console.proto), with `members` as toMember returns
// them. `error` says why the last poll failed.
export const cluster = { members: [], error: null };

const updates = new EventTarget();
const histories = new Map(); // member id -> { samples, seenMs }
let polledMs = 0;

// Calls `listener` now and after each poll, until the signal aborts.
export function onCluster(signal, listener) {
  updates.addEventListener('update', () => listener(), { signal });
  listener();
}

function mergeSamples(id, report) {
  const history = histories.get(id) ?? { samples: [], seenMs: 0 };
  histories.set(id, history);
  if (!report?.samples) return history;
  const newestMs = number(report.samples.at(-1).time_ms);
  const firstMs = number(report.samples[0].time_ms);
  const older = history.samples.filter(({ time_ms }) => time_ms < firstMs && time_ms > newestMs - WINDOW_MS);
  return Object.assign(history, { samples: [...older, ...report.samples], seenMs: Date.now() });
}

function toMember({ member, report, error, votes, is_pending }, selfId) {
  return {
    id: member.ID,
    name: member.name ?? t('new member'),
    peerUrls: member.peerURLs ?? [],
    clientUrls: member.clientURLs ?? [],
    // Other members choose these URLs, and the page links to them. They would not accept the login of keelctl.
    consoleUrl: !session.isKeelctl && member.clientURLs?.filter((url) => /^https?:\/\//.test(url)).map((url) => `${url}/console`)[0],
    hasStarted: Boolean(member.name),
    isLearner: Boolean(member.isLearner),
    isSelf: member.ID === selfId,
    isUp: !error && !is_pending,
    votes: Boolean(votes),
    error,
    report, // missing if the member is down or runs an older version
    history: mergeSamples(member.ID, report),
  };
}

function update(response) {
  const members = (response.members ?? []).map((member) => toMember(member, response.header.member_id));
  members.sort((a, b) => b.hasStarted - a.hasStarted || a.name.localeCompare(b.name, 'en', { numeric: true }));
  members.forEach((member, at) => (member.colour = `series-${at % 7}`));
  const self = members.find((member) => member.isSelf);
  const leader = members.find((member) => member.id === self?.report?.leader);
  const formerLeader = [cluster.leader, cluster.formerLeader].find((each) => each && each.id !== leader?.id);
  // A member that has come back has samples from the time in which it did not answer.
  const countReports = (list) => list.filter((member) => member.report).length;
  polledMs = cluster.header && countReports(members) !== countReports(cluster.members) ? 0 : Date.now();
  for (const name of Object.keys(cluster)) delete cluster[name];
  Object.assign(cluster, response, { members, self, leader, formerLeader, error: null });
}

export async function poll() {
  const samples_max = Math.ceil(Math.min(Date.now() - polledMs, WINDOW_MS) / POLL_MS) + 1;
  try {
    let response;
    // A distant member may need several tries, and must not seem unreachable meanwhile.
    for (let tries = 0; tries < TRIES_MAX; tries += 1) {
      response = await call('console/cluster', { samples_max });
      if (!response.members?.some((member) => member.is_pending)) break;
    }
    update(response);
  } catch (error) {
    cluster.error = error;
  }
  updates.dispatchEvent(new Event('update'));
}

export async function pollForever() {
  for (;;) {
    await sleep(POLL_MS);
    if (!document.hidden || Date.now() - polledMs > HIDDEN_POLL_MS) await poll();
  }
}

export const nameOf = (id) => cluster.members.find((member) => member.id === id)?.name ?? formatId(id);
export const linkBetween = (from, to) => from?.report?.links?.find(({ peer }) => peer === to.id);

// Without a leader, and at a learner, only the member's own copy can be read.
export const readKeys = (request, signal) =>
  call('kv/range', { ...request, serializable: !cluster.leader || !cluster.self.votes }, signal);

// ---- permissions ----
// The server checks every request. The page uses these only to offer what can succeed.

const permitted = { read: [], write: [] };

export const permissionsOf = async (role) => (await call('auth/role/get', { role })).perm ?? [];

function mergeRanges(ranges) {
  const merged = [];
  for (const range of ranges.sort((a, b) => (a.from < b.from ? -1 : 1))) {
    const last = merged.at(-1);
    if (!last || last.to < range.from) merged.push(range);
    else if (last.to < range.to) last.to = range.to;
  }
  return merged;
}

export async function loadPermissions() {
  if (cluster.is_root) return;
  const { roles = [] } = await call('auth/user/get', { name: session.user });
  const all = (await Promise.all(roles.map(permissionsOf))).flat();
  permitted.read = mergeRanges(all.filter(({ permType }) => permType !== 'WRITE').map(decodeRange));
  permitted.write = mergeRanges(all.filter(({ permType = 'READ' }) => permType !== 'READ').map(decodeRange));
}

// Returns the parts of a prefix that the user may read, in order.
export function readableRanges(prefix) {
  const whole = rangeOfPrefix(prefix);
  if (cluster.is_root) return [whole];
  const clip = ({ from, to }) => ({ from: from > whole.from ? from : whole.from, to: to < whole.to ? to : whole.to });
  return permitted.read.map(clip).filter(({ from, to }) => from < to);
}

const covers = (ranges, range) => cluster.is_root || ranges.some(({ from, to }) => from <= range.from && range.to <= to);
export const mayReadAll = (range) => covers(permitted.read, range);
export const mayWriteAll = (range) => covers(permitted.write, range);
export const mayWrite = (key) => mayWriteAll(rangeOfKey(key));
export const mayWriteAnything = () => cluster.is_root || permitted.write.length > 0;

// Judges the rehearsals of restores in the leader's report, as keelctl doctor does.
export function rehearsalState(report) {
  const { restorable_ms, rehearsal_interval_ms, rehearsal_passed_ms, rehearsal_failed_ms, rehearsals_skipped } = report?.archive ?? {};
  if (!restorable_ms) return 'unknown';
  if (!rehearsal_interval_ms) return 'off';
  if (number(rehearsal_failed_ms) > number(rehearsal_passed_ms)) return 'failed';
  // The browser's clock may be wrong, so the newest restorable moment stands for the present.
  const ageMs = restorable_ms - (rehearsal_passed_ms ?? report.started_ms);
  if (ageMs > number(rehearsal_interval_ms) + Math.max(rehearsal_interval_ms, REHEARSAL_GRACE_MS_MIN)) return 'overdue';
  if (rehearsal_passed_ms) return 'passed';
  return rehearsals_skipped ? 'overdue' : 'pending';
}
