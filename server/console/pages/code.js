// The fields in which a value is edited. CodeMirror is loaded when the first of them is needed.
import { encodeUtf8, escapeBytes, formatBytes, fromArray, t, unescapeBytes } from './text.js';
import { button, checkbox, fill, h } from './ui.js';
import { indentJson, isJson, textOf } from './value.js';

const EDITED_BYTES_MAX = 262144;
const FILE_BYTES_MAX = 16 << 20;
const MODES = { JSON: 'application/json', YAML: 'text/x-yaml' };

let loading;

// The build takes these files from Debian. Unlike a script element, an import needs no Trusted Types policy.
async function load() {
  const style = h('link', { rel: 'stylesheet', href: new URL('codemirror.css', import.meta.url).href });
  const styled = new Promise((onload, onerror) => document.head.prepend(Object.assign(style, { onload, onerror })));
  await Promise.all([styled, import('./codemirror.js').then(() => Promise.all([import('./javascript.js'), import('./yaml.js')]))]);
}

export const loadEditor = () => (loading ??= load()).catch(() => {
  throw new Error(t('The editor could not be loaded. Reload the page.'));
});

function languageOf(name, text) {
  if (/\.ya?ml$/i.test(name)) return 'YAML';
  if (/\.json$/i.test(name) || /^\s*[{[]/.test(text)) return 'JSON';
  return /^(---|- |[\w"'./-]+:(\s|$))/m.test(text.slice(0, 4096)) ? 'YAML' : null;
}

const escapeLines = (bytes) => bytes.split('\n').map(escapeBytes).join('\n');
// The editor cannot keep carriage returns, so such values need escapes too.
const plainText = (bytes) => (bytes.includes('\r') ? null : textOf(bytes));

// Returns the element for the value of the key `name`, and a function that resolves to its bytes.
// loadEditor must have finished.
export function valueEditor(name, bytes, onChange) {
  const isLarge = bytes.length > EDITED_BYTES_MAX;
  let usesEscapes = !isLarge && plainText(bytes) === null;
  const [box, language] = [h('div.editor', { hidden: isLarge }), h('small')];
  const editor = globalThis.CodeMirror(box, {
    value: isLarge ? '' : usesEscapes ? escapeLines(bytes) : plainText(bytes),
    lineNumbers: true,
    lineWrapping: true,
    screenReaderLabel: t('Value'),
    extraKeys: { Tab: false, 'Shift-Tab': false }, // the keyboard must be able to leave the editor
  });
  new ResizeObserver(() => editor.refresh()).observe(box);
  box.onkeydown = (event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && !event.repeat) box.closest('form').requestSubmit();
  };
  const format = button(t('Format'), () => editor.setValue(indentJson(editor.getValue())), { kind: 'quiet' });
  const highlight = () => {
    const found = usesEscapes ? null : languageOf(name, editor.getValue());
    if (editor.getOption('mode') !== (MODES[found] ?? 'text/plain')) editor.setOption('mode', MODES[found] ?? 'text/plain');
    box.classList.toggle('yaml', found === 'YAML');
    format.hidden = found !== 'JSON' || !isJson(editor.getValue());
    fill(language, found === 'JSON' && format.hidden ? t('Not valid JSON') : found);
  };
  highlight();
  editor.on('changes', () => {
    highlight();
    onChange();
  });
  const typed = () => (usesEscapes ? unescapeBytes(editor.getValue()) : encodeUtf8(editor.getValue()));
  const switchEscapes = ({ target }) => {
    const text = target.checked ? escapeLines(typed()) : plainText(typed());
    usesEscapes = target.checked = target.checked || text === null;
    if (text === null) return;
    editor.setValue(text);
    editor.clearHistory(); // the earlier texts would now mean other bytes
  };
  const file = h('input', { type: 'file' });
  file.onchange = () => {
    box.hidden = isLarge || file.files.length > 0;
    onChange();
  };
  const read = async () => {
    if (file.files.length === 0) return isLarge ? bytes : typed();
    if (file.files[0].size > FILE_BYTES_MAX) throw new Error(t('The request is larger than --max-request-bytes allows.'));
    return fromArray(new Uint8Array(await file.files[0].arrayBuffer()));
  };
  const size = formatBytes(bytes.length);
  const escapes = checkbox(t('Write bytes as \\xNN'), { checked: usesEscapes, disabled: isLarge, onchange: switchEscapes });
  const element = h('div.field', h('div.split', h('span', t('Value')), language), box,
    isLarge && h('p', t('The value is too large to edit here ({size}). Upload a file to replace it.', { size })),
    h('div.split', escapes, format), h('label.check', t('Or use a file:'), file));
  return { element, read };
}
