// Creates, edits and deletes keys, and adds to counters. No write overwrites a change that the user has not seen.
import { call, writeIfUnchanged, writeOrFail } from './api.js';
import { encodeUtf8, escapeBytes, formatBytes, formatTime, fromArray, fromBase64, t, unescapeBytes } from './text.js';
import { checkbox, confirmDanger, dialog, field, fill, h, input, toast } from './ui.js';
import { diff, isJson, textOf } from './value.js';

const EDITED_BYTES_MAX = 262144;
const FILE_BYTES_MAX = 16 << 20;

const escapeLines = (bytes) => bytes.split('\n').map(escapeBytes).join('\n');

// Returns the fields for a value, and a function that reads its bytes from them.
function valueFields(bytes) {
  // A text area cannot keep carriage returns, so such values need escapes too.
  const plainText = (each) => (each.includes('\r') ? null : textOf(each));
  const isLarge = bytes.length > EDITED_BYTES_MAX;
  let usesEscapes = !isLarge && plainText(bytes) === null;
  const placeholder = isLarge &&
    t('The value has {size}, which is too large to edit here. Replace it with a file.', { size: formatBytes(bytes.length) });
  const area = h('textarea.mono', { rows: 12, spellcheck: 'false', autocapitalize: 'off', disabled: isLarge, placeholder });
  if (!isLarge) area.value = usesEscapes ? escapeLines(bytes) : plainText(bytes);
  area.onkeydown = (event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && !event.repeat) area.form.requestSubmit();
  };
  const typed = () => (usesEscapes ? unescapeBytes(area.value) : encodeUtf8(area.value));
  const switchEscapes = ({ target }) => {
    const text = target.checked ? escapeLines(typed()) : plainText(typed());
    usesEscapes = target.checked = target.checked || text === null;
    if (text !== null) area.value = text;
  };
  const file = h('input', { type: 'file', onchange: () => (area.disabled = isLarge || file.files.length > 0) });
  const read = async () => {
    if (file.files.length === 0) return isLarge ? bytes : typed();
    if (file.files[0].size > FILE_BYTES_MAX) throw new Error(t('The request is larger than --max-request-bytes allows.'));
    return fromArray(new Uint8Array(await file.files[0].arrayBuffer()));
  };
  const escapes = checkbox(t('Write bytes as \\xNN'), { checked: usesEscapes, disabled: isLarge, onchange: switchEscapes });
  return { read, fields: [field(t('Value'), area), h('div.split', escapes, h('label.check', t('Or use a file:'), file))] };
}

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
  const original = fromBase64(kv?.value);
  const value = valueFields(original);
  const conflict = h('div');
  const keyInput = !kv && input({ name: 'key', value: escapeBytes(name), required: true });
  let seen = { key: name, kv }; // the state of the key that the user knows
  let brokenJson = null;
  const submit = async (form) => {
    const key = kv ? name : unescapeBytes(form.key);
    const bytes = await value.read();
    if (isJson(textOf(original)) && !isJson(textOf(bytes)) && brokenJson !== bytes) {
      brokenJson = bytes;
      throw new Error(t('The value is no longer valid JSON. Correct it, or save again to write it anyway.'));
    }
    if (key !== seen.key) seen = { key };
    const ttl = form.ttl?.trim() ?? '';
    if (kv?.expires_at_ms && !seen.kv && !ttl) throw new Error(t('This key is gone. To create it again, give it a TTL, or 0 for none.'));
    if (await writeIfUnchanged([{ key, revision: seen.kv?.mod_revision, value: bytes, lifetime: lifetimeOf(ttl, seen.kv) }])) return;
    seen.kv = (await call('kv/range', { key: btoa(key) })).kvs?.[0];
    fill(conflict, diff(kv && { bytes: original }, seen.kv && { bytes: fromBase64(seen.kv.value) }));
    if (!kv) throw new Error(t('This key already exists, with the value above. Save again to overwrite it.'));
    throw new Error(t('Somebody has changed this key meanwhile, as shown above. Save again to overwrite that change.'));
  };
  const content = [keyInput && field(t('Key'), keyInput), value.fields, ttlField(kv), conflict];
  const closed = dialog({ title: kv ? escapeBytes(name) : t('New key'), content, action: t('Save'), submit, style: 'wide' });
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
  const submit = () => writeOrFail([{ key, revision: kv.mod_revision, value: null }]);
  const title = t('Delete {name}?', { name: escapeBytes(key) });
  const isDeleted = await confirmDanger(title, t('You can undo this until the history is compacted.'), t('Delete'), submit);
  if (isDeleted) toast(t('Deleted.'));
  return isDeleted;
}
