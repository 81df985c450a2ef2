// Creates, edits and deletes keys, and adds to counters. No write overwrites a change that the user has not seen.
import { call, writeIfUnchanged, writeOrFail } from './api.js';
import { loadEditor, valueEditor } from './code.js';
import { findRelease } from './rollout.js';
import { escapeBytes, formatTime, fromBase64, t, unescapeBytes } from './text.js';
import { confirmDanger, dialog, field, fill, h, input, note, noteField, toast, whenIdle } from './ui.js';
import { diff, isJson, textOf } from './value.js';

const UNITS_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

// Returns the lease or TTL of a put. Without a text, the key keeps those of its version `kv`.
function lifetimeOf(text, kv) {
  if (text === '' || text === '0') return { lease: kv?.lease, expires_at_ms: text ? undefined : kv?.expires_at_ms };
  const [, count, unit] = /^([1-9]\d{0,5}) ?([smhd])$/.exec(text) ?? [];
  if (!unit) throw new Error(t('Write the TTL as 90s, 30m, 12h or 7d.'));
  return { ttl_ms: count * UNITS_MS[unit] };
}

function ttlField(kv) {
  const time = formatTime(kv?.expires_at_ms);
  const hint = kv?.expires_at_ms && t('The key expires at {time}. Leave this empty to keep that, or write 0 to remove the TTL.', { time });
  return !kv?.lease && field(t('TTL'), input({ name: 'ttl' }), hint || t('Optional: the key is deleted after this time, such as 30m.'));
}

// Edits the key `kv`, or without it creates one whose name begins with `name`. Resolves to the
// saved key, or to null.
export async function editKey(name, kv) {
  const [released] = await Promise.all([findRelease(name).catch(() => null), loadEditor()]);
  const original = fromBase64(kv?.value);
  const [changes, conflict] = [h('div', h('small', t('Nothing has changed.'))), h('div')];
  let seen = { key: name, kv }; // the state of the key that the user knows
  let brokenJson = null;
  const typedKey = () => (kv ? name : unescapeBytes(keyInput.value));
  const review = whenIdle(changes, async () => {
    const [key, bytes] = [typedKey(), await value.read()];
    return diff(key === seen.key && seen.kv ? { bytes: fromBase64(seen.kv.value) } : null, { bytes });
  });
  const value = valueEditor(name, original, review);
  const keyInput = !kv && input({ value: escapeBytes(name), required: true, oninput: review });
  const submit = async (form) => {
    const [key, bytes] = [typedKey(), await value.read()];
    if (isJson(textOf(original)) && !isJson(textOf(bytes)) && brokenJson !== bytes) {
      brokenJson = bytes;
      throw new Error(t('The value is no longer valid JSON. Correct it, or save again to write it anyway.'));
    }
    if (key !== seen.key) seen = { key };
    const ttl = form.ttl?.trim() ?? '';
    if (kv?.expires_at_ms && !seen.kv && !ttl) throw new Error(t('This key is gone. To create it again, give it a TTL, or 0 for none.'));
    const write = { key, revision: seen.kv?.mod_revision, value: bytes, lifetime: lifetimeOf(ttl, seen.kv) };
    if (await writeIfUnchanged([write], form.note)) return;
    seen.kv = (await call('kv/range', { key: btoa(key) })).kvs?.[0];
    fill(conflict, diff(kv && { bytes: original }, seen.kv && { bytes: fromBase64(seen.kv.value) }));
    conflict.scrollIntoView({ block: 'nearest' });
    review();
    if (!kv) throw new Error(t('This key already exists, with the value above. Save again to overwrite it.'));
    throw new Error(t('Somebody has changed this key meanwhile, as shown above. Save again to overwrite that change.'));
  };
  const content = [
    released && note('warn',
      t('A release of {name} is in progress, and its instances will not get this change. Abort the release first.',
        { name: escapeBytes(released) })),
    keyInput && field(t('Key'), keyInput),
    h('div.sides', value.element, h('div', h('h3', t('Changes')), changes)),
    h('div.sides', noteField(), ttlField(kv)),
    conflict,
  ];
  const closed = dialog({ title: kv ? escapeBytes(name) : t('New key'), content, action: t('Save'), submit, style: 'huge' });
  if (keyInput) keyInput.selectionStart = keyInput.value.length;
  if (!(await closed)) return null;
  toast(t('Saved.'));
  return seen.key;
}

export const isNumber = (text) => /^-?\d{1,19}$/.test(text);

// The server adds to the current value, so no change of another client is lost.
export function addToCounter(key) {
  const submit = async ({ delta }) => {
    if (!isNumber(delta.trim())) throw new Error(t('Write a whole number, such as 5 or -5.'));
    const { responses } = await call('keel/txn', { success: [{ request_add: { key: btoa(key), delta: String(BigInt(delta)) } }] });
    toast(t('The new value is {value}.', { value: responses[0].response_add.value ?? '0' }));
  };
  const content = field(t('Amount'), input({ name: 'delta', required: true }), t('Write a whole number, such as 5 or -5.'));
  return dialog({ title: escapeBytes(key), content, action: t('Add a number'), submit });
}

export async function deleteKey(key, kv) {
  const submit = ({ note }) => writeOrFail([{ key, revision: kv.mod_revision, value: null }], note);
  const title = t('Delete {name}?', { name: escapeBytes(key) });
  const content = [h('p', t('You can undo this until the history is compacted.')), noteField()];
  const isDeleted = await confirmDanger(title, content, t('Delete'), submit);
  if (isDeleted) toast(t('Deleted.'));
  return isDeleted;
}
