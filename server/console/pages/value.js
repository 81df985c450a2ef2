// Shows values and the differences between them: JSON formatted, text as it is, and other bytes in hex.
import { decodeUtf8, escapeBytes, escapeInvisible, formatBytes, formatCount, hexOf, t, toArray } from './text.js';
import { button, copyButton, download, fill, h } from './ui.js';

// Larger values are cut, because a browser takes seconds to lay out a megabyte.
const TEXT_BYTES_MAX = 65536;
const HEX_BYTES_MAX = 4096;
const CONTEXT_LINES = 2;
const DIFF_LINES_MAX = 200;
const DIFF_CELLS_MAX = 1_000_000;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g;

// Returns null if the bytes are not text.
export function textOf(bytes, isCut = false) {
  return /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/.test(bytes) ? null : decodeUtf8(bytes, isCut);
}

export function isJson(text) {
  try {
    return /^\s*[{[]/.test(text) && Boolean(JSON.parse(text));
  } catch {
    return false;
  }
}

// Changes only white space. JSON.stringify would round large numbers and reorder fields.
export function indentJson(text) {
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(Math.min(depth, 40))}`;
  return text.match(JSON_TOKEN).map((token) => {
    if (token === ':') return ': ';
    if (token === ',') return `,${newLine()}`;
    const opens = token === '{' || token === '[';
    if (!opens && token !== '}' && token !== ']') return token;
    depth += opens ? 1 : -1;
    return opens ? token + newLine() : newLine() + token;
  }).join('');
}

// Returns the JSON text of each field of an object by its name, so that large numbers stay exact.
export function fieldsOf(text) {
  if (!/^\s*\{/.test(text) || !isJson(text)) return new Map();
  const members = [];
  let depth = 0;
  for (const token of text.match(JSON_TOKEN).slice(0, -1)) {
    if (depth === 0 || (depth === 1 && token === ',')) members.push([]);
    else members.at(-1).push(token);
    depth += { '{': 1, '[': 1, '}': -1, ']': -1 }[token] ?? 0;
  }
  return new Map(members.map(([name, , ...value]) => [JSON.parse(name), value.join('')]));
}

function highlightJson(line) {
  return line.split(/("(?:[^"\\]|\\.)*":?|[\w.+-]+)/).map((part, at) => {
    if (at % 2 === 0) return part;
    return h(part.endsWith(':') ? 'span.json-name' : part.startsWith('"') ? 'span.json-string' : 'span.json-literal', part);
  });
}

function hexLines(bytes) {
  return (bytes.slice(0, HEX_BYTES_MAX).match(/[^]{1,16}/g) ?? []).map((row, at) =>
    `${(at * 16).toString(16).padStart(4, '0')}  ${[...row].map(hexOf).join(' ').padEnd(47)}  ${row.replace(/[^ -~]/g, '·')}`);
}

// Returns { kind, lines, shownBytes }. `size` is that of the whole value, of which `bytes` may be a part.
function layOut(bytes, { size = bytes.length, isRaw = false } = {}) {
  const shown = bytes.slice(0, TEXT_BYTES_MAX);
  const text = textOf(shown, shown.length < size);
  if (text === null) return { kind: 'hex', lines: hexLines(bytes), shownBytes: Math.min(bytes.length, HEX_BYTES_MAX) };
  const kind = !isRaw && isJson(text) ? 'json' : 'text';
  return { kind, lines: (kind === 'json' ? indentJson(text) : text).split('\n'), shownBytes: shown.length };
}

const cutNote = (shown, size) =>
  h('p.cut', t('Only the first {shown} of {size} are shown.', { shown: formatBytes(shown), size: formatBytes(size) }));

export function preview(bytes, length = 160) {
  const start = bytes.slice(0, length);
  return (textOf(start, true)?.replace(/\s+/g, ' ') ?? escapeBytes(start.slice(0, length / 4))) + (bytes.length > length ? '…' : '');
}

export function valueCard(key, bytes) {
  const element = h('div.value');
  const formatted = layOut(bytes);
  const save = () => download(escapeBytes(key).split('/').pop() || 'value', [toArray(bytes)]);
  const code = h('div');
  const draw = ({ kind, lines, shownBytes }) => fill(code,
    h(`pre.code.${kind}`, { tabindex: 0 }, lines.map((line) => h('div', kind === 'json' ? highlightJson(line) : line))),
    shownBytes < bytes.length && cutNote(shownBytes, bytes.length));
  const raw = button(t('As stored'), () => {
    raw.ariaPressed = String(raw.ariaPressed !== 'true');
    draw(layOut(bytes, { isRaw: raw.ariaPressed === 'true' }));
  }, { kind: 'quiet' });
  raw.ariaPressed = 'false';
  draw(formatted);
  const text = textOf(bytes);
  fill(element,
    h('header', h('small', bytes ? { json: 'JSON', text: t('Text'), hex: t('Binary') }[formatted.kind] : t('Empty')),
      h('div.actions', formatted.kind === 'json' && raw, text && copyButton(text),
        button(t('Download'), save, { kind: 'quiet', symbol: 'download', hidesLabel: true }))),
    code);
  return element;
}

// ---- differences ----

// Returns [sign, line] for all lines, by their longest common subsequence. If that would take too
// long, all lines between the common start and end count as changed.
function diffLines(before, after) {
  let start = 0;
  let end = 0;
  const shorter = Math.min(before.length, after.length);
  while (start < shorter && before[start] === after[start]) start += 1;
  while (end < shorter - start && before.at(-1 - end) === after.at(-1 - end)) end += 1;
  const [a, b] = [before, after].map((lines) => lines.slice(start, lines.length - end));
  const fits = a.length * b.length <= DIFF_CELLS_MAX;
  const common = fits ? Array.from({ length: a.length + 1 }, () => new Uint16Array(b.length + 1)) : null;
  for (let i = a.length - 1; fits && i >= 0; i -= 1) {
    for (let j = b.length - 1; j >= 0; j -= 1) {
      common[i][j] = a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  const rows = before.slice(0, start).map((line) => ['same', line]);
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    if (fits && a[i] === b[j]) {
      rows.push(['same', a[i++]]);
      j += 1;
    } else if (j === b.length || (i < a.length && (!fits || common[i + 1][j] >= common[i][j + 1]))) {
      rows.push(['removed', a[i++]]);
    } else {
      rows.push(['added', b[j++]]);
    }
  }
  return rows.concat(before.slice(before.length - end).map((line) => ['same', line]));
}

// Each side is { bytes, size }, or null if the key does not exist.
export function diff(before, after) {
  const layOutBoth = (isRaw) => [before, after].map((side) => side && layOut(side.bytes, { size: side.size, isRaw }));
  let sides = layOutBoth(false);
  // Formatting hides a change of white space.
  if (sides[0]?.lines.join('\n') === sides[1]?.lines.join('\n')) sides = layOutBoth(true);
  const rows = diffLines(...sides.map((side) => side?.lines ?? []));
  const isNear = (at) => rows.slice(Math.max(0, at - CONTEXT_LINES), at + CONTEXT_LINES + 1).some(([sign]) => sign !== 'same');
  const lines = rows.flatMap((row, at) => (isNear(at) ? [row] : at > 0 && isNear(at - 1) ? [['skipped', '⋯']] : []));
  if (lines.at(-1)?.[0] === 'skipped') lines.pop();
  const cut = [before, after].findLastIndex((side, at) => side && sides[at].shownBytes < (side.size ?? side.bytes.length));
  const tags = { added: 'ins', removed: 'del', same: 'div', skipped: 'div.skipped' };
  return h('div.diff',
    lines.length > 0 && h('pre.code', { tabindex: lines.length > 12 && 0 },
      lines.slice(0, DIFF_LINES_MAX).map(([sign, line]) => h(tags[sign], escapeInvisible(line)))),
    lines.length > DIFF_LINES_MAX && h('p.cut', t('{count} more lines', { count: formatCount(lines.length - DIFF_LINES_MAX) })),
    lines.length === 0 && cut < 0 && h('p.cut', t('The value is the same.')),
    cut >= 0 && cutNote(sides[cut].shownBytes, [before, after][cut].size ?? [before, after][cut].bytes.length));
}
