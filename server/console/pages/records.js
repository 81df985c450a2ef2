// Reads ranges of keys, and the JSON records that other programs keep in them.
//
// Anybody who may write such a key chooses its contents, so each field is checked for its type.
import { encodeRange, rangeOfPrefix } from './api.js';
import { readableRanges, readKeys } from './cluster.js';
import { decodeUtf8, formatCount, fromBase64, number, t } from './text.js';

const KEYS_PER_REQUEST = 2000;
export const OWN_KEYS = '__keel/';

// As in keelctl, a list leaves out Keel's own keys unless the prefix that the user has named asks for them.
export const isHidden = (key, wanted) => key.startsWith(OWN_KEYS) && !wanted.startsWith('__keel');

// Yields the names in the ranges, one page for each request. The caller may set `page.next` to
// continue at a later key.
export async function* readNames(ranges, limit, signal) {
  let next = '';
  for (const range of ranges) {
    for (let from = next > range.from ? next : range.from; from < range.to; from = next) {
      const response = await readKeys({ ...encodeRange({ from, to: range.to }), keys_only: true, skip_count: true, limit }, signal);
      const keys = (response.kvs ?? []).map(({ key }) => fromBase64(key));
      const page = { keys, isFull: Boolean(response.more), next: response.more ? `${keys.at(-1)}\0` : range.to };
      yield page;
      next = page.next;
    }
  }
}

async function countKeys(prefix, signal) {
  const counts = await Promise.all(readableRanges(prefix).map((range) => readKeys({ ...encodeRange(range), count_only: true }, signal)));
  return counts.reduce((total, { count }) => total + number(count), 0);
}

// Yields lists of rows: { key } for a key, and { folder, count } for a folder.
export async function* listFolder(folder, limit, signal) {
  const ranges = readableRanges(folder);
  for await (const page of readNames(ranges, limit, signal)) {
    const rows = [];
    for (const key of page.keys) {
      const child = key.slice(0, key.indexOf('/', folder.length) + 1);
      if (!child) rows.push({ key });
      else if (rows.at(-1)?.folder === child) rows.at(-1).count += 1;
      else rows.push({ folder: child, count: 1 });
    }
    const last = rows.at(-1);
    if (last?.folder && (page.isFull || ranges.length > 1)) {
      last.count = await countKeys(last.folder, signal);
      page.next = rangeOfPrefix(last.folder).to;
    }
    yield { rows };
  }
}

// Returns { range, revision, kvs }, where `kvs` maps the keys to their KeyValues at one revision.
// With `known`, an earlier result, it reads only newer keys unless some were deleted. Unchanged
// KeyValues, and an unchanged map, stay the same objects.
export async function readAll(range, { revision, known, countMax = 100_000, signal } = {}) {
  const changed = [];
  let count;
  for (let from = range.from; from !== null;) {
    const bounds = { revision, min_mod_revision: known && known.revision + 1, limit: KEYS_PER_REQUEST, skip_count: count !== undefined };
    const page = await readKeys({ ...encodeRange({ from, to: range.to }), ...bounds }, signal);
    revision ??= number(page.header.revision);
    count ??= number(page.count);
    if (count > countMax) throw new Error(t('There are more than {count} keys here. Use keelctl.', { count: formatCount(countMax) }));
    changed.push(...(page.kvs ?? []).map((kv) => [fromBase64(kv.key), kv]));
    from = page.more ? `${changed.at(-1)[0]}\0` : null;
  }
  const kvs = known && changed.length === 0 ? known.kvs : new Map([...(known?.kvs ?? []), ...changed]);
  if (known && (kvs.size !== count || revision < known.revision)) return readAll(range, { revision, countMax, signal });
  return { range, revision, kvs };
}

// Returns a function that calls `compute` only once for each object.
export function memoize(compute) {
  const results = new WeakMap();
  return (object, ...more) => (results.has(object) ? results : results.set(object, compute(object, ...more))).get(object);
}

const isObject = (value) => typeof value === 'object' && value !== null && !Array.isArray(value);

export function expect(isValid, value) {
  if (!isValid) throw new TypeError('a field has the wrong type');
  return value;
}

export const asObject = (field) => expect(isObject(field ?? {}), field ?? {});
export const asText = (field) => expect(typeof (field ?? '') === 'string', field ?? '');
export const asWhole = (field, missing = 0) => expect(Number.isInteger(field ?? missing), field ?? missing);
export const asLabels = (field) => new Map(Object.entries(asObject(field)).map(([name, value]) => [name, asText(value)]));

// Returns the result of `convert` for the JSON object in a KeyValue, or null if the value does not fit.
export function parseRecord(kv, convert) {
  try {
    const json = JSON.parse(decodeUtf8(fromBase64(kv.value)));
    return convert(expect(isObject(json), json));
  } catch {
    return null;
  }
}
