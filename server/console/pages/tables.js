// Shows tables with their indexes and rows, and queues with their dead letters (docs/reference/tables.md).
import { call } from './api.js';
import { mayWrite, onCluster } from './cluster.js';
import { listPage } from './live.js';
import { decodeUtf8, escapeBytes, formatCount, formatSeconds, formatTime, fromBase64, number, printable, t } from './text.js';
import { badge, button, card, checkbox, empty, facts, field, fill, h, heading, input, link, meter, patch } from './ui.js';
import { renewable, select, show, table, toast } from './ui.js';
import { fieldsOf } from './value.js';

const ROWS_PER_PAGE = 20;
const COLUMNS_MAX = 20;
const CELL_LENGTH_MAX = 80;

// As in keelctl, a word is JSON if it is valid as such, and otherwise a string.
function wordToJson(word) {
  try {
    JSON.parse(word);
    return word;
  } catch {
    return JSON.stringify(word);
  }
}

function formatCell(json = '', lengthMax = CELL_LENGTH_MAX) {
  const word = json.startsWith('"') && JSON.parse(json);
  return printable(word && wordToJson(word) !== word ? word : json, lengthMax);
}

const isRowNumber = (id) => /^(0|[1-9]\d*)$/.test(id) && BigInt(id) < 2n ** 63n;

// Returns the text form of the id in a key, as tools/keelctl/commands/table/row.cc does.
function decodeRowId(encoded) {
  const digits = encoded.replace(/^0+(?=.)/, '');
  if (encoded.length === 20 && isRowNumber(digits)) return digits;
  return isRowNumber(encoded.replace(/^=+/, '')) ? `=${encoded}` : encoded;
}

function parseRow(name, kv) {
  const key = fromBase64(kv.key);
  const id = decodeRowId(key.slice(name.length + 1));
  const idLink = h('a.mono', { href: link('keys', { folder: `${name}/`, key: escapeBytes(key) }) }, escapeBytes(id));
  return { key, id, idLink, fields: fieldsOf(decodeUtf8(fromBase64(kv.value)) ?? '') };
}

const nameOfIndex = ({ fields }) => printable(fields.join(', '));

function describeIndex(index, rows) {
  const done = Math.min(number(index.rows_done), rows);
  const state = {
    READY: badge(t('Ready'), 'good'),
    BUILDING: [meter(done / rows), h('small', t('{left} of {all}', { left: formatCount(done), all: formatCount(rows) }))],
    FAILED: [badge(t('Failed'), 'bad'), h('small', printable(index.failure ?? '', 1000))],
  };
  return { cells: [[h('span.mono', nameOfIndex(index)), ' ', index.unique && badge(t('Unique'))], state[index.state ?? 'READY']] };
}

function describe({ name, rows, indexes = [], queue }) {
  const keys = h('a.button.quiet', { href: link('keys', { folder: `${name}/` }) }, t('Keys and history'));
  const numbers = queue
    ? facts([t('Waiting for a worker'), formatCount(queue.ready)], [t('Claimed or delayed'), formatCount(queue.later)],
      [t('Longest wait'), queue.ready ? formatSeconds(number(queue.oldest_ms) / 1000) : '–'],
      [t('Dead letters'), formatCount(queue.dead)])
    : facts([t('Rows'), formatCount(rows)]);
  const shown = indexes.filter(({ state }) => !queue || state);
  return h('div.stack', h('section.card.key', h('header', h('h2.mono', name), h('div.actions', keys)), numbers),
    shown.length > 0 && h('section.card', table([t('Index'), t('State')], shown.map((index) => describeIndex(index, number(rows))))));
}

function rowTable(rows) {
  if (rows.length === 0) return empty('table', t('No rows'));
  const names = [...new Set(rows.flatMap(({ fields }) => [...fields.keys()]))].slice(0, COLUMNS_MAX);
  const toRow = ({ id, idLink, fields }) => ({ id, cells: [idLink, ...names.map((name) => formatCell(fields.get(name)))] });
  return table([t('ID'), ...names.map((name) => printable(name, CELL_LENGTH_MAX))], rows.map(toRow));
}

function deadLetterTable(queue, rows, onChange) {
  if (rows.length === 0) return empty('check', t('No dead letters'));
  const retry = async (id) => {
    await call('keel/txn', { success: [{ request_settle: { queue, number: id, action: 'RETRY' } }] });
    toast(t('Task {name} is back in the queue.', { name: id }));
    await onChange();
  };
  const toRow = ({ key, id, idLink, fields }) => ({ id, cells: [
    idLink, formatTime(fields.get('dead_ms')), formatCell(fields.get('attempts')), h('div.wrapped', formatCell(fields.get('error'), 300)),
    h('div.wrapped.mono', formatCell(fields.get('body'))), button(t('Retry'), () => retry(id), { disabled: !mayWrite(key) }),
  ] });
  return table([t('Task'), t('Time'), t('Attempts'), t('Error'), t('Body'), ''], rows.map(toRow));
}

// The filled inputs name the values of the first fields of the index, and its next field orders the rows.
function filterForm(indexes, onQuery) {
  const choice = select('index', [['', t('ID')], ...indexes.map((index, at) => [at, nameOfIndex(index)])]);
  const reverse = checkbox(t('Last rows first'));
  const form = h('form.filter');
  let values = [];
  const search = () => {
    const firstEmpty = values.findIndex(({ box }) => !box.value);
    const equal = values.filter(({ box }) => box.value).map(({ name, box }) => `${JSON.stringify(name)}:${wordToJson(box.value)}`);
    if (firstEmpty >= 0 && equal.length > firstEmpty) return toast(t('Fill in the fields from the left.'), 'bad');
    return onQuery({ equal: equal.length > 0 ? `{${equal}}` : '', order_by: values[firstEmpty]?.name, reverse: reverse.control.checked });
  };
  const draw = () => {
    values = (indexes[choice.value]?.fields ?? []).map((name) => ({ name, box: input({}) }));
    const boxes = values.map(({ name, box }) => field(printable(name), box));
    fill(form, field(t('Index'), choice), boxes, reverse, h('button.plain', t('Find')));
  };
  choice.onchange = () => {
    draw();
    choice.focus();
    search();
  };
  reverse.onchange = search;
  form.onsubmit = (event) => {
    event.preventDefault();
    search();
  };
  draw();
  return form;
}

function showTable(parent, name, signal) {
  const [summary, title, filter, content] = [h('div'), h('span'), h('div'), h('div.records')];
  const nextSignal = renewable(signal);
  let query = {};
  let cursors = []; // of the pages before this one
  let filteredBy = null;
  let loading = null;

  const turnTo = (newCursors, newQuery = query) => {
    [cursors, query] = [newCursors, newQuery];
    return reload();
  };
  const load = async (round) => {
    const { tables: [described] } = await call('keel/tables/list', { name }, round);
    patch(summary, describe(described));
    fill(title, described.queue ? t('Dead letters') : t('Rows'));
    const usable = (described.indexes ?? []).filter(({ state }) => !state).map(({ fields }) => ({ fields }));
    if (!described.queue && filteredBy !== JSON.stringify(usable)) {
      [filteredBy, cursors, query] = [JSON.stringify(usable), [], {}];
      fill(filter, filterForm(usable, (chosen) => turnTo([], chosen)));
    }
    const wanted = { table: name, ...(described.queue ? { order_by: 'dead_ms' } : query), limit: ROWS_PER_PAGE, cursor: cursors.at(-1) };
    const { rows = [], cursor } = (await call('keel/txn', { success: [{ request_query: wanted }] }, round)).responses[0].response_query;
    const parsed = rows.map((kv) => parseRow(name, kv));
    return [
      described.queue ? deadLetterTable(name, parsed, reload) : rowTable(parsed),
      (cursor || cursors.length > 0) && h('footer',
        button(t('Previous'), () => turnTo(cursors.slice(0, -1)), { disabled: cursors.length === 0 }),
        button(t('Next'), () => turnTo([...cursors, cursor]), { disabled: !cursor })),
    ];
  };
  const reload = async () => {
    const round = (loading = nextSignal());
    await show(content, () => load(round), round);
    if (loading === round) loading = null;
  };

  fill(parent, summary, card(title, null, filter, content));
  // Tasks age without a write, so each poll reads again. Only the user repeats a failed request.
  onCluster(signal, () => loading || content.querySelector('.failure') || reload());
}

async function listTables(signal) {
  const { tables = [] } = await call('keel/tables/list', {}, signal);
  const queueBadge = ({ ready, dead }) => badge(t('Queue: {count}', { count: formatCount(ready) }), dead ? 'warn' : 'neutral');
  return tables.map(({ name, rows, queue }) => ({ name, extra: queue ? queueBadge(queue) : h('small', formatCount(rows)) }));
}

export const tablesPage = (root, parameters, signal) => listPage(root, parameters, signal, {
  page: 'tables',
  symbol: 'table',
  header: heading(t('Tables and queues'), t('Look up rows by an index, and inspect the tasks of a queue.')),
  searchLabel: t('Find a table or a queue'),
  nothing: [t('No tables or queues'), t('Create them in your program or with keelctl. This page shows only those that you may read.')],
  list: () => listTables(signal),
  open: showTable,
});
