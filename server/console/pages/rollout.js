// The keys, rules and transactions of a staged release. docs/design/config_and_services.md defines
// them, and keelctl rollout and the client libraries follow the same page.
import {
  call, checkWrites, deleteOperation, encodeRange, hasRevision, isUnchanged, NOTE_BYTES_MAX, rangeOfKey, rangeOfPrefix, session, transact,
  writeOperation,
} from './api.js';
import { cluster, mayReadAll, mayWriteAll, readableRanges } from './cluster.js';
import { labelTexts } from './live.js';
import { asLabels, asObject, asText, asWhole, expect, memoize, parseRecord, readAll, readNames } from './records.js';
import { sha256 } from './sha256.js';
import { decodeUtf8, encodeUtf8, escapeBytes, formatCount, fromBase64, t } from './text.js';

const DRAFTS = '__keel/drafts/';
const CANDIDATES = '__keel/candidates/';
const RELEASES = '__keel/releases/';
const INSTANCES = '__keel/instances/';
const CONFIG_KEYS_MAX = 10_000;

const rangesOf = (prefix) => ({
  promoted: rangeOfPrefix(prefix),
  draft: rangeOfPrefix(DRAFTS + prefix),
  release: rangeOfKey(RELEASES + prefix),
  candidate: rangeOfPrefix(CANDIDATES + prefix),
  reports: rangeOfPrefix(`${INSTANCES}${prefix}@`),
});

// The parts that each step reads and writes.
const STEPS = {
  propose: { reads: ['promoted', 'draft'], writes: ['draft'] },
  withdraw: { reads: ['draft'], writes: ['draft'] },
  start: { reads: ['promoted', 'draft', 'release', 'candidate'], writes: ['promoted', 'draft', 'release', 'candidate'] },
  widen: { reads: ['release'], writes: ['release'] },
  promote: { reads: ['promoted', 'release', 'candidate'], writes: ['promoted', 'release', 'candidate'] },
  abort: { reads: ['release'], writes: ['release', 'candidate'] },
};

export function mayTake(step, prefix) {
  const ranges = rangesOf(prefix);
  return STEPS[step].reads.every((part) => mayReadAll(ranges[part])) && STEPS[step].writes.every((part) => mayWriteAll(ranges[part]));
}

// ---- reading ----

// Returns a map from each prefix that has reports, a draft or a release to { hasDraft, hasRelease }.
export async function listPrefixes(signal) {
  const prefixes = new Map();
  for (const [folder, flags] of [[INSTANCES, {}], [DRAFTS, { hasDraft: true }], [RELEASES, { hasRelease: true }]]) {
    for await (const page of readNames(readableRanges(folder), 500, signal)) {
      const found = page.keys.map((key) => (folder === INSTANCES ? /^(.*\/)@[^/]*$/s : /^(.*\/)$/s).exec(key.slice(folder.length))?.[1]);
      for (const prefix of found.filter(Boolean)) prefixes.set(prefix, { ...prefixes.get(prefix), ...flags });
      // The further reports of the last prefix say nothing new.
      if (folder === INSTANCES && page.isFull && found.at(-1)) page.next = rangesOf(found.at(-1)).reports.to;
    }
  }
  return prefixes;
}

// Returns the prefix of a release that covers the key, as far as the user may know.
export async function findRelease(key) {
  const ranges = [...key.matchAll(/\//g)].map(({ index }) => rangeOfKey(RELEASES + key.slice(0, index + 1)));
  for await (const { keys } of readNames(ranges.slice(0, 8).filter(mayReadAll), 1)) if (keys[0]) return keys[0].slice(RELEASES.length);
}

// `values` maps names to bytes. The id is the longer form of the version, by which keelctl names a draft.
function toConfig(values) {
  const sized = (bytes) => `${bytes.length}:${bytes}`;
  const id = sha256([...values.keys()].sort().map((name) => sized(name) + sized(values.get(name))).join('')).slice(0, 32);
  return { values, id, version: id.slice(0, 12) };
}

const configOf = memoize((kvs, folder) =>
  toConfig(new Map([...kvs].filter(([key]) => key !== folder).map(([key, kv]) => [key.slice(folder.length), fromBase64(kv.value)]))));

const toDraft = (json) =>
  ({ version: asText(json.version), base: asText(json.base), note: asText(json.note), proposer: asText(json.proposer) });
const toTarget = (json) => ({ percent: asWhole(asObject(json).percent), labels: asLabels(json.labels) });
const toRelease = (json) => ({
  ...toDraft(json), json, releaser: asText(json.releaser), baseRevision: asWhole(json.base_revision), chosen: asWhole(json.chosen),
  targets: (json.targets ?? []).map(toTarget),
});

const reportOf = memoize((kv, prefix) => parseRecord(kv, (json) => {
  expect(encodeUtf8(asText(json.prefix)) === prefix);
  const [name, version, labels, rejected] = [asText(json.instance), asText(json.version), asLabels(json.labels), asObject(json.rejected)];
  const bucket = Number(BigInt(`0x${sha256(`${prefix}\0${encodeUtf8(name)}`).slice(0, 16)}`) % 100n);
  const words = [name, version, asText(rejected.version), ...labelTexts(labels)].join(' ').toLowerCase();
  return { name, version, labels, bucket, words, rejected: asText(rejected.version), reason: asText(rejected.reason) };
}));

const { compare: compareNames } = new Intl.Collator('en', { numeric: true });
const reportsOf = memoize((kvs, prefix) =>
  [...kvs.values()].map((kv) => reportOf(kv, prefix)).filter(Boolean).sort((a, b) => compareNames(a.name, b.name)));

// A proposer can write any name into a draft, so the history is asked who wrote it.
async function proposerOf(kv, claimed, signal) {
  const bounds = { min_revision: kv.mod_revision, max_revision: kv.mod_revision };
  const page = cluster.leader && (await call('history/changes', { key: kv.key, ...bounds, keys_only: true }, signal));
  return page?.changes ? page.changes[0].user ?? '' : claimed && `${cut(claimed, 100)} (unverified)`;
}

// Reads all parts at one revision. A part is missing if the user may not read it, and a draft or
// release also if there is none. `known` is an earlier result.
export async function readState(prefix, known, signal) {
  const parts = {};
  let revision;
  for (const [name, range] of Object.entries(rangesOf(prefix)).filter(([, each]) => mayReadAll(each))) {
    const countMax = name === 'reports' ? undefined : CONFIG_KEYS_MAX;
    parts[name] = await readAll(range, { revision, known: known?.parts[name], countMax, signal });
    revision = parts[name].revision;
  }
  const [draftKv, releaseKv] = [parts.draft?.kvs.get(DRAFTS + prefix), parts.release?.kvs.get(RELEASES + prefix)];
  const draft = draftKv && { ...parseRecord(draftKv, toDraft), config: configOf(parts.draft.kvs, DRAFTS + prefix) };
  if (draft && draft.config === known?.draft?.config) draft.proposer = known.draft.proposer;
  else if (draft) draft.proposer = await proposerOf(draftKv, draft.proposer, signal);
  return {
    prefix, revision, parts, draft,
    promoted: parts.promoted && configOf(parts.promoted.kvs, prefix),
    candidate: parts.candidate && configOf(parts.candidate.kvs, CANDIDATES + prefix),
    release: releaseKv && { targets: [], ...parseRecord(releaseKv, toRelease), revision: releaseKv.mod_revision },
    reports: parts.reports && reportsOf(parts.reports.kvs, prefix),
  };
}

// Returns [{ name, before, after }] for the names whose bytes differ.
export const changesBetween = (before, after) => [...new Set([...before.keys(), ...after.keys()])].sort()
  .map((name) => ({ name, before: before.get(name), after: after.get(name) })).filter((change) => change.before !== change.after);

export const isChosen = ({ name, labels, bucket }, targets) => targets.some((target) =>
  bucket < target.percent && [...target.labels].every(([label, value]) => (label === 'instance' ? name : labels.get(label)) === value));

// ---- rules ----

const hasPutAfter = ({ kvs }, revision) => [...kvs.values()].some((kv) => Number(kv.mod_revision) > Number(revision));

export function whyNotStart({ prefix, draft, promoted, release, parts }) {
  if (!draft) return t('There is no draft.');
  if (draft.version !== draft.config.version || hasPutAfter(parts.draft, parts.draft.kvs.get(DRAFTS + prefix).mod_revision)) {
    return t('The keys of the draft were changed by hand. Propose it again.');
  }
  if (draft.config.values.size === 0) return t('A config needs at least one key.');
  if (!promoted) return null;
  if (draft.base !== promoted.version) return t('The promoted keys have changed since this draft was proposed. Propose it again.');
  if (draft.version === promoted.version) return t('Nothing has changed.');
  if ([...parts.promoted.kvs.values()].some((kv) => kv.lease || kv.expires_at_ms)) {
    return t('Keys under this prefix have a lease or TTL, so it cannot be released.');
  }
  return release ? t('Promote or abort the current release first.') : null;
}

export function whyNotPromote({ release, candidate, promoted, parts }) {
  if (!release.version || (candidate && candidate.version !== release.version)) {
    return t('The release is damaged, so instances ignore it. Abort it.');
  }
  const isChanged = promoted && (promoted.version !== release.base || hasPutAfter(parts.promoted, release.baseRevision));
  return isChanged ? t('The promoted keys have changed since the release began. Abort it, and propose again.') : null;
}

// Returns the reasons against widening and promoting, which a releaser may overrule, by their kinds.
export function objections({ release, reports }) {
  if (!reports) return { unknown: t('Your roles may not read the reports of the instances.') };
  const rejecting = reports.filter(({ rejected }) => rejected === release.version).length;
  const hasAnswered = ({ version, rejected }) => version === release.version || rejected === release.version;
  const chosen = reports.filter((report) => isChosen(report, release.targets));
  const pending = chosen.filter((report) => !hasAnswered(report)).length;
  const stopped = 2 * chosen.length <= release.chosen ? release.chosen - chosen.length : 0;
  return {
    ...(stopped > 0 && { stopped: t('Chosen instances that have stopped: {count}', { count: formatCount(stopped) }) }),
    ...(rejecting > 0 && { rejecting: t('Instances that have rejected the candidate: {count}', { count: formatCount(rejecting) }) }),
    ...(pending > 0 && { pending: t('Chosen instances that have not reported it yet: {count}', { count: formatCount(pending) }) }),
  };
}

// ---- steps; each is one transaction on a state from readState ----

export const operationsFor = (folder, before, after) =>
  changesBetween(before, after).map((change) => writeOperation({ key: folder + change.name, value: change.after ?? null }));

const putRecord = (key, record) => writeOperation({ key, value: encodeUtf8(JSON.stringify(record)) });
const isAsRead = ({ range, revision, kvs }) => isUnchanged(range, revision, kvs.size);
const targetJson = ({ percent, labels }) => ({ percent, labels: Object.fromEntries(labels) });
const countChosen = (reports, targets) => (reports ?? []).filter((report) => isChosen(report, targets)).length;
const userName = () => (cluster.auth_enabled ? session.user : '');
const cut = (text, bytesMax) => decodeUtf8(encodeUtf8(text).slice(0, bytesMax), true);

async function commit(compare, operations, note) {
  if (await transact(compare, operations, note)) return;
  throw new Error(t('Somebody has changed these keys meanwhile. Close this dialog and look again.'));
}

export async function propose({ prefix, parts, promoted }, values, note) {
  if (values.size === 0) throw new Error(t('A config needs at least one key.'));
  const record = { version: toConfig(values).version, base: promoted.version, note, proposer: userName() };
  if (record.version === record.base) throw new Error(t('Nothing has changed.'));
  const operations = operationsFor(DRAFTS + prefix, configOf(parts.draft.kvs, DRAFTS + prefix).values, values);
  await commit(isAsRead(parts.draft), [putRecord(DRAFTS + prefix, record), ...operations], note);
}

export const withdraw = ({ parts }) => commit(isAsRead(parts.draft), [deleteOperation(parts.draft.range)]);

export async function start({ prefix, revision, parts, promoted, draft, candidate, reports }, target, note) {
  const around = [...prefix.slice(0, -1).matchAll(/\//g)].map(({ index }) => rangeOfKey(RELEASES + prefix.slice(0, index + 1)));
  const overlapping = [...around, rangeOfPrefix(RELEASES + prefix)];
  for await (const { keys: [key] } of readNames(overlapping, 1)) {
    const name = key && escapeBytes(key.slice(RELEASES.length));
    if (name) throw new Error(t('The release of {name} overlaps this prefix. End it first.', { name }));
  }
  await checkWrites(parts.promoted.range, operationsFor(prefix, promoted.values, draft.config.values));
  const record = {
    version: draft.version, base: promoted.version, base_revision: revision, targets: [targetJson(target)], note,
    proposer: draft.proposer, releaser: userName(), chosen: countChosen(reports, [target]),
  };
  const isFree = overlapping.map((range) => ({ ...encodeRange(range), target: 'COUNT', count: 0 }));
  await commit([...[parts.promoted, parts.draft, parts.candidate].flatMap(isAsRead), ...isFree], [
    putRecord(RELEASES + prefix, record), deleteOperation(parts.draft.range),
    ...operationsFor(CANDIDATES + prefix, candidate.values, draft.config.values),
  ], note);
}

const isSameRelease = ({ prefix, release }) => hasRevision(RELEASES + prefix, release.revision);
const endRelease = ({ prefix }) => [rangesOf(prefix).release, rangesOf(prefix).candidate].map(deleteOperation);

const includes = (wide, narrow) =>
  wide.percent >= narrow.percent && [...wide.labels].every(([name, value]) => narrow.labels.get(name) === value);

export function widen(state, target) {
  const { json, targets } = state.release;
  if (targets.some((old) => includes(old, target))) throw new Error(t('These instances already get the candidate.'));
  const wider = [...targets.filter((old) => !includes(target, old)), target];
  const record = { ...json, targets: wider.map(targetJson), chosen: state.reports ? countChosen(state.reports, wider) : json.chosen };
  return commit([isSameRelease(state)], [putRecord(RELEASES + state.prefix, record)]);
}

export function promote(state) {
  const { prefix, parts, promoted, candidate, release } = state;
  const [proposer, releaser] = [release.proposer, release.releaser || userName()].map((name) => cut(name, 200));
  const people = [proposer && `proposed by ${proposer}`, releaser && `released by ${releaser}`];
  const suffix = people.some(Boolean) ? ` (${people.filter(Boolean).join(', ')})` : '';
  const note = cut(release.note || `release of version ${release.version}`, NOTE_BYTES_MAX - encodeUtf8(suffix).length) + suffix;
  const isBase = isUnchanged(parts.promoted.range, release.baseRevision, parts.promoted.kvs.size);
  return commit([isSameRelease(state), ...isAsRead(parts.candidate), ...isBase],
    [...operationsFor(prefix, promoted.values, candidate.values), ...endRelease(state)], note);
}

export const abort = (state, note) => commit([isSameRelease(state)], endRelease(state), note);
