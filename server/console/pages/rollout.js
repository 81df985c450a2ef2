// Reads the state of a staged release, and asks the server to take its steps. The server has all rules.
import { call, explain, rangeOfKey, rangeOfPrefix } from './api.js';
import { mayReadAll, mayWriteAll, readableRanges } from './cluster.js';
import { labelTexts } from './live.js';
import { asLabels, asObject, asText, expect, memoize, parseRecord, readAll, readNames } from './records.js';
import { encodeUtf8, formatCount, fromBase64, number, t } from './text.js';

const CANDIDATES = '__keel/candidates/';
const RELEASES = '__keel/releases/';
const INSTANCES = '__keel/instances/';

const rangesOf = (prefix) => ({
  promoted: rangeOfPrefix(prefix),
  release: rangeOfKey(RELEASES + prefix),
  candidate: rangeOfPrefix(CANDIDATES + prefix),
  reports: rangeOfPrefix(`${INSTANCES}${prefix}@`),
});

// The parts that each step writes. This only disables buttons.
const STEP_WRITES = {
  start: ['promoted', 'release', 'candidate'],
  widen: ['release'],
  promote: ['promoted', 'release', 'candidate'],
  abort: ['release', 'candidate'],
};

const mayDescribe = (prefix) => ['promoted', 'release', 'candidate'].every((part) => mayReadAll(rangesOf(prefix)[part]));
export const mayTake = (step, prefix) => mayDescribe(prefix) && STEP_WRITES[step].every((part) => mayWriteAll(rangesOf(prefix)[part]));

// Returns a map from each prefix that has reports or a release to whether it has a release.
export async function listPrefixes(signal) {
  const prefixes = new Map();
  for (const folder of [INSTANCES, RELEASES]) {
    for await (const page of readNames(readableRanges(folder), 500, signal)) {
      const found = page.keys.map((key) => (folder === INSTANCES ? /^(.*\/)@[^/]*$/s : /^(.*\/)$/s).exec(key.slice(folder.length))?.[1]);
      for (const prefix of found.filter(Boolean)) prefixes.set(prefix, folder === RELEASES);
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

const reportOf = memoize((kv, prefix) => parseRecord(kv, (json) => {
  expect(encodeUtf8(asText(json.prefix)) === prefix);
  const [name, version, labels, rejected] = [asText(json.instance), asText(json.version), asLabels(json.labels), asObject(json.rejected)];
  const restart = (json.needs_restart ?? []).map(asText).join(', ');
  const words = [name, version, asText(rejected.version), restart, ...labelTexts(labels)].join(' ').toLowerCase();
  const isUnhealthy = json.unhealthy ?? false;
  expect(typeof isUnhealthy === 'boolean');
  return { name, version, labels, words, restart, isUnhealthy, rejected: asText(rejected.version), reason: asText(rejected.reason) };
}));

const { compare: compareNames } = new Intl.Collator('en', { numeric: true });
const reportsOf = memoize((kvs, prefix) =>
  [...kvs.values()].map((kv) => reportOf(kv, prefix)).filter(Boolean).sort((a, b) => compareNames(a.name, b.name)));

const toChange = ({ name, before, after }) => ({ name: fromBase64(name), before: before && atob(before), after: after && atob(after) });
const toRelease = (json) =>
  json && {
    ...json,
    changes: (json.changes ?? []).map(toChange),
    problem: json.problem && explain(json.problem, { reason: json.problem_reason }),
  };

const OBJECTIONS = {
  REJECTED: (count) => t('Instances that have rejected the candidate: {count}', { count }),
  STOPPED: (count) => t('Chosen instances that have stopped, or have restarted in the last 30 seconds: {count}', { count }),
  WAITING: (count) => t('Chosen instances that have not reported the candidate yet: {count}', { count }),
  NEEDS_RESTART: (count) => t('Chosen instances that need a restart to run the candidate: {count}', { count }),
  STARTING: (count) => t('Chosen instances that have started in the last 30 seconds: {count}', { count }),
  UNHEALTHY: (count) => t('Chosen instances that have become unhealthy with the candidate: {count}', { count }),
};

// Returns the server's description of a config. Its release is missing if there is none.
export async function describe(prefix, target, signal) {
  const reply = await call('keel/releases/describe', { prefix: btoa(prefix), target }, signal);
  const objections = (reply.release?.adoption?.objections ?? [])
    .map((each) => ({ ...each, text: OBJECTIONS[each.kind]?.(formatCount(each.count)) ?? each.text }));
  return { ...reply, prefix, revision: number(reply.header.revision), release: toRelease(reply.release), objections };
}

// Returns { prefix, config, reports, isPartial }, without the parts that the user may not read.
// `known` is an earlier result.
export async function readState(prefix, known, signal) {
  const ranges = rangesOf(prefix);
  const config = mayDescribe(prefix) ? await describe(prefix, undefined, signal) : undefined;
  const stored = mayReadAll(ranges.reports) ? await readAll(ranges.reports, { known: known?.stored, signal }) : undefined;
  return { prefix, config, stored, reports: stored && reportsOf(stored.kvs, prefix), isPartial: !Object.values(ranges).every(mayReadAll) };
}

// Returns the promoted values of a described config, as a map from names to bytes.
export async function readValues({ prefix, revision }) {
  const { kvs } = await readAll(rangeOfPrefix(prefix), { revision });
  return new Map([...kvs].filter(([key]) => key !== prefix).map(([key, kv]) => [key.slice(prefix.length), fromBase64(kv.value)]));
}

// Returns [{ name, before, after }] for the names whose bytes differ.
export const changesBetween = (before, after) => [...new Set([...before.keys(), ...after.keys()])].sort()
  .map((name) => ({ name, before: before.get(name), after: after.get(name) })).filter((change) => change.before !== change.after);

// Takes a step, which fails if the release is no longer that of the described config.
export const takeStep = ({ prefix, revision }, step, fields = {}, note = '') =>
  call('keel/releases/step', { prefix: btoa(prefix), step, seen_revision: revision, ...fields }, undefined, note);
