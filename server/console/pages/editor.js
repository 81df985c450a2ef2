// Creates, edits and deletes keys. No write overwrites a change that the user has not seen.
import { call, writeIfUnchanged, writeOrFail } from './api.js';
import { encodeUtf8, escapeBytes, formatBytes, fromArray, fromBase64, t, unescapeBytes } from './text.js';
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
    if (await writeIfUnchanged([{ key, revision: seen.kv?.mod_revision, value: bytes, lease: seen.kv?.lease }])) return;
    seen.kv = (await call('kv/range', { key: btoa(key) })).kvs?.[0];
    fill(conflict, diff(kv && { bytes: original }, seen.kv && { bytes: fromBase64(seen.kv.value) }));
    if (!kv) throw new Error(t('This key already exists, with the value above. Save again to overwrite it.'));
    throw new Error(t('Somebody has changed this key meanwhile, as shown above. Save again to overwrite that change.'));
  };
  const content = [keyInput && field(t('Key'), keyInput), value.fields, conflict];
  const closed = dialog({ title: kv ? escapeBytes(name) : t('New key'), content, action: t('Save'), submit, style: 'wide' });
  if (keyInput) keyInput.selectionStart = keyInput.value.length;
  if (!(await closed)) return null;
  toast(t('Saved.'));
  return seen.key;
}

export async function deleteKey(key, kv) {
  const submit = () => writeOrFail([{ key, revision: kv.mod_revision, value: null }]);
  const title = t('Delete {name}?', { name: escapeBytes(key) });
  const isDeleted = await confirmDanger(title, t('You can undo this until the history is compacted.'), t('Delete'), submit);
  if (isDeleted) toast(t('Deleted.'));
  return isDeleted;
}
