// The parts of the pages that follow keys: a list beside its chosen item, and long tables.
import { cluster, loadPermissions, onCluster } from './cluster.js';
import { escapeBytes, formatCount, printable, t, unescapeBytes } from './text.js';
import { button, empty, failure, fill, h, icon, input, link, patch, renewable, table } from './ui.js';

const ROWS_PER_BATCH = 20;
const ITEMS_SHOWN_MAX = 200;
const LABELS_SHOWN_MAX = 8;
const PERMISSION_DENIED = 7;

// Calls draw(await load(previous result)) now, and whenever the store has changed. An error is
// shown in `problem`. Returns a function that loads at once.
export function follow(problem, load, draw, signal) {
  let result;
  let revision;
  let idleUntilMs = 0;
  let rounds = 0;
  const reload = async () => {
    const [round, beganMs] = [(rounds += 1), Date.now()];
    [revision, idleUntilMs] = [cluster.header.revision, Infinity];
    try {
      const loaded = await load(result);
      if (signal.aborted || round !== rounds) return;
      draw((result = loaded));
      fill(problem);
    } catch (error) {
      if (signal.aborted || round !== rounds) return;
      patch(problem, h('section.card', failure(error, reload)));
      // Each refusal is a line in the audit log, so only the user repeats it.
      if (error.code === PERMISSION_DENIED) return;
      revision = null;
    }
    // A large result is read less often.
    idleUntilMs = Date.now() + Math.min(2 * (Date.now() - beganMs), 10_000);
  };
  onCluster(signal, () => revision !== cluster.header.revision && Date.now() >= idleUntilMs && reload());
  return reload;
}

// Fills `root` with a list and the item that the parameter `name` chooses, or else the first one.
// `list` resolves to [{ name, extra }], and `open(parent, name, signal)` shows an item.
// `offer` may turn the text of the search into one more item. Returns the page's update function.
export function listPage(root, parameters, signal, { page, symbol, header, searchLabel, list, open, nothing, offer }) {
  const [rows, problem, detail] = [h('div.rows'), h('div.stack'), h('div.detail.stack')];
  const nextSignal = renewable(signal);
  let items = null;
  let wanted;
  let opened = null;
  const draw = () => {
    if (!items) return;
    const name = wanted || opened || items[0]?.name || '';
    const text = unescapeBytes(search.value.trim());
    const found = items.filter((item) => item.name.toLowerCase().includes(text.toLowerCase()));
    const offered = text && offer?.(text);
    if (offered && !items.some((item) => item.name === offered.name)) found.push(offered);
    const toLink = (item) => h('a', { href: link(page, { name: escapeBytes(item.name) }), 'aria-current': item.name === name && 'true' },
      icon(symbol), h('span.mono', escapeBytes(item.name)), item.extra);
    patch(rows, found.slice(0, ITEMS_SHOWN_MAX).map(toLink), found.length === 0 && h('p.cut', t('none')),
      found.length > ITEMS_SHOWN_MAX && h('p.cut', t('and {count} more', { count: formatCount(found.length - ITEMS_SHOWN_MAX) })));
    if (name === opened) return;
    opened = name;
    if (name) open(detail, name, nextSignal());
    else fill(detail, h('section.card', empty(symbol, ...nothing)));
  };
  const update = ({ name = '' }) => {
    wanted = unescapeBytes(name);
    draw();
  };
  const search = input({ type: 'search', placeholder: searchLabel, 'aria-label': searchLabel, oninput: draw });
  fill(root, header, problem, h('div.browser.picker', h('section.card.list', h('div.search', icon('search'), search), rows), detail));
  update(parameters);
  const show = (loaded) => {
    items = loaded.sort((a, b) => (a.name < b.name ? -1 : 1));
    draw();
  };
  // Without a leader the roles cannot be read; the permissions from the last visit then apply.
  loadPermissions().catch(() => {}).then(() => signal.aborted || follow(problem, list, show, signal));
  return update;
}

export const labelTexts = (labels) => [...labels].map(([name, value]) => `${name}=${value}`);

export const labelChips = (labels) => h('div.chips',
  labelTexts(labels).slice(0, LABELS_SHOWN_MAX).map((text) => h('code', printable(text, 80))),
  labels.size > LABELS_SHOWN_MAX && h('small', t('and {count} more', { count: formatCount(labels.size - LABELS_SHOWN_MAX) })));

// A card with a table of instances, of which it shows a few and finds the others by their `words`.
// Returns { element, show(instances, toCells) }.
export function instanceTable(columns) {
  const content = h('div');
  let all = { instances: [] };
  let shown = ROWS_PER_BATCH;
  const draw = (more = 0) => {
    shown += more;
    const words = search.value.toLowerCase().split(/\s+/);
    const found = all.instances.filter((instance) => words.every((word) => instance.words.includes(word)));
    patch(content,
      found.length === 0 ? empty('search', t('No instance matches'))
        : table(columns, found.slice(0, shown).map((instance) => ({ cells: all.toCells(instance) }))),
      found.length > shown && h('footer', h('small', t('{left} of {all}', { left: formatCount(shown), all: formatCount(found.length) })),
        button(t('Show more'), () => draw(5 * ROWS_PER_BATCH))));
  };
  const label = t('Find an instance or a label');
  const search = input({ type: 'search', placeholder: label, 'aria-label': label, oninput: () => draw(ROWS_PER_BATCH - shown) });
  const element = h('section.card.instances', { hidden: true },
    h('header', h('h2', t('Instances')), h('div.toolbar', h('div.search', icon('search'), search))), content);
  const show = (instances, toCells) => {
    all = { instances, toCells };
    element.hidden = instances.length === 0;
    draw();
  };
  return { element, show };
}
