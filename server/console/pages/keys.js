// The key browser: folders and search results on the left, a key or a folder's history on the right.
//
// It never loads more than it shows. A listing skips over large folders, and a search reads only
// names and pauses after each batch.
import { encodeRange, rangeOfKey } from './api.js';
import { cluster, loadPermissions, mayWrite, mayWriteAnything, onCluster, readableRanges, readKeys } from './cluster.js';
import { addToCounter, deleteKey, editKey, isNumber } from './editor.js';
import { describeFolder } from './folder.js';
import { historyOf } from './history.js';
import { isHidden, listFolder, OWN_KEYS, readNames } from './records.js';
import { escapeBytes, formatBytes, formatCount, formatId, formatTime, fromBase64, t, unescapeBytes } from './text.js';
import { button, card, empty, facts, failure, fill, folderOf, h, heading, icon, input, link, note, patch, renewable, show } from './ui.js';
import { valueCard } from './value.js';

const ROWS_PER_BATCH = 100;
const REQUESTS_PER_BATCH = 40;
const LISTED_PER_REQUEST = 200;
const SEARCHED_PER_REQUEST = 5000;
const TYPING_PAUSE_MS = 150;

const linkTo = ({ folder, key = '', find = '' }) =>
  link('keys', { folder: escapeBytes(folder), key: escapeBytes(key), find: escapeBytes(find) });

// Yields the keys that begin with the text, which is fast, and then those that contain it.
async function* searchFolder(folder, text, signal) {
  const prefix = text.startsWith(folder) ? text : folder + text;
  for await (const { keys } of readNames(readableRanges(prefix), ROWS_PER_BATCH, signal)) yield { rows: keys.map((key) => ({ key })) };
  const wanted = text.toLowerCase();
  let searched = 0;
  for await (const { keys } of readNames(readableRanges(folder), SEARCHED_PER_REQUEST, signal)) {
    const found = keys.filter((key) => !key.startsWith(prefix) && key.toLowerCase().includes(wanted, folder.length));
    searched += keys.length;
    yield { rows: found.map((key) => ({ key })), searched };
  }
}

class KeyList {
  element = h('div.rows');

  constructor(signal) {
    this.nextSignal = renewable(signal);
  }

  // Until it is loaded, the new list leaves the old one on the screen.
  open(place) {
    const signal = this.nextSignal();
    const wanted = place.folder + place.find;
    const source = place.find ? searchFolder(place.folder, place.find, signal) : listFolder(place.folder, LISTED_PER_REQUEST, signal);
    this.place = place;
    this.list = { source, wanted, signal, rows: [], shown: 0, requests: 0 };
    return this.loadMore(this.list);
  }

  async loadMore(list) {
    if (list.isLoading) return;
    list.isLoading = true;
    list.shown = Math.min(list.shown, list.rows.length) + ROWS_PER_BATCH;
    try {
      for (let request = 0; request < REQUESTS_PER_BATCH && !list.isDone && list.rows.length <= list.shown; request += 1) {
        const { value, done } = await list.source.next();
        for (const row of value?.rows ?? []) {
          if (isHidden(row.folder ?? row.key, list.wanted)) list.hasHidden = true;
          else list.rows.push(row);
        }
        Object.assign(list, { isDone: done, searched: value?.searched ?? list.searched, requests: list.requests + 1 });
        if (this.place.find) this.draw(list);
      }
    } catch (error) {
      list.error = error;
    }
    list.isLoading = false;
    this.draw(list);
  }

  // Only a short list follows the cluster by itself.
  refresh() {
    if (this.list.isDone && !this.place.find && this.list.requests < 10 && this.list.rows.length <= ROWS_PER_BATCH) this.open(this.place);
  }

  draw(list = this.list) {
    if (list.signal.aborted) return;
    const { folder, key } = this.place;
    const toLink = (row) => {
      const name = escapeBytes((row.folder ?? row.key).slice(folder.length) || row.key);
      const href = linkTo(row.folder ? { folder: row.folder } : { ...this.place, key: row.key });
      return h('a', { href, title: name, 'aria-current': row.key === key && 'true' },
        icon(row.folder ? 'folder' : 'key'), h('span.mono', name), row.folder && h('small', formatCount(row.count)));
    };
    const hasMore = !list.error && (!list.isDone || list.rows.length > list.shown);
    patch(this.element,
      list.rows.slice(0, list.shown).map(toLink),
      list.isDone && list.rows.length === 0 && this.describeEmpty(),
      list.error && failure(list.error, () => this.open(this.place)),
      hasMore && h('footer',
        list.searched && h('small', t('{count} keys searched', { count: formatCount(list.searched) })),
        button(this.place.find ? t('Search further') : t('Show more'), () => this.loadMore(list), { disabled: list.isLoading })),
      list.hasHidden && h('footer', h('a', { href: linkTo({ ...this.place, folder: OWN_KEYS }) }, h('small', t('Show internal keys')))));
  }

  describeEmpty() {
    if (readableRanges(this.place.folder).length === 0) return empty('lock', t('You have no permission to read these keys'));
    if (this.place.find) return empty('search', t('No key matches'));
    return empty('folder', t('No keys here'), t('Keys are grouped into folders at each slash in their names.'));
  }
}

function breadcrumbs(folder) {
  const folders = [...folder.matchAll(/[^/]*\/|[^/]+$/g)].map((part) => [part[0], folder.slice(0, part.index + part[0].length)]);
  return [
    h('a', { href: linkTo({ folder: '' }) }, t('All keys')),
    folders.map(([name, path]) => h('a.mono', { href: linkTo({ folder: path }) }, escapeBytes(name))),
  ];
}

function describeKey(place, kv, onChange) {
  const { key } = place;
  const value = kv && fromBase64(kv.value);
  const disabled = !mayWrite(key);
  const actions = kv && [
    button(t('Delete'), () => deleteKey(key, kv).then(onChange), { kind: 'caution', disabled }),
    isNumber(value) && button(t('Add a number'), () => addToCounter(key).then(onChange), { disabled }),
    button(t('Edit'), () => editKey(key, kv).then(onChange), { disabled }),
  ];
  const back = h('a.back', { href: linkTo({ ...place, key: '' }), 'aria-label': t('Back') }, icon('back'));
  return h('section.card.key',
    h('header', back, h('h2.mono', escapeBytes(key)), h('div.actions', actions)),
    disabled && note('neutral', t('You have read-only access to this key.')),
    !kv && empty('key', t('This key does not exist'), t('If it was deleted, you can undo that in its history.')),
    kv && facts(
      [t('Size'), formatBytes(value.length)],
      [t('Version'), formatCount(kv.version)],
      [t('Created at revision'), formatCount(kv.create_revision)],
      [t('Changed at revision'), formatCount(kv.mod_revision)],
      kv.expires_at_ms && [t('Expires'), formatTime(kv.expires_at_ms)],
      [t('Lease'), kv.lease ? h('a.mono', { href: link('leases', { id: formatId(kv.lease) }) }, formatId(kv.lease)) : t('none')]),
    kv && valueCard(key, value));
}

// Shows a key with its history, and returns a function that shows it again if it has changed.
function showKey(parent, place, onChange, signal) {
  const request = encodeRange(rangeOfKey(place.key));
  const summary = h('div');
  const changes = historyOf(rangeOfKey(place.key), { onChange, signal });
  let shownRevision = null;
  fill(parent, summary, card(t('History'), null, changes.element));
  return async function refresh() {
    try {
      // The value may be large, so it is read again only if it has changed.
      const newest = shownRevision !== null && (await readKeys({ ...request, keys_only: true }, signal));
      if (newest && newest.kvs?.[0].mod_revision === shownRevision) return;
      const kv = (await readKeys(request, signal)).kvs?.[0];
      shownRevision = kv?.mod_revision;
      fill(summary, describeKey(place, kv, onChange));
      changes.reload();
    } catch (error) {
      if (signal.aborted || shownRevision !== null) return;
      fill(summary, h('section.card', failure(error, refresh)));
    }
  };
}

// A busy folder would move under the reader's eyes, so its history is reloaded only on request.
function showFolderHistory(parent, { folder }, onChange, signal) {
  const ranges = readableRanges(folder);
  const changes = ranges.length === 1 && historyOf(ranges[0], { onChange, signal, showsKeys: true });
  const actions = changes && [
    h('a.button.quiet', { href: link('watch', { prefix: escapeBytes(folder) }) }, icon('watch'), t('Watch')),
    button(t('Reload'), changes.reload, { kind: 'quiet' }),
  ];
  const summary = h('div.stack');
  if (folder.endsWith('/')) show(summary, () => describeFolder(folder, onChange, signal), signal);
  fill(parent, summary, card(t('Recent changes'), actions, changes ? changes.element : empty('folder', t('Choose a folder or a key'))));
  if (changes) changes.reload();
}

function moveFocus(event) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const stops = [...event.currentTarget.querySelectorAll('input, .rows a')];
  if (!step || event.isComposing) return;
  event.preventDefault();
  stops[stops.indexOf(event.target) + step]?.focus();
}

export function keysPage(root, parameters, signal) {
  const list = new KeyList(signal);
  const nextDetailSignal = renewable(signal);
  const path = h('nav.path', { 'aria-label': t('Folders') });
  const detail = h('div.detail.stack');
  let place = {};
  let refreshKey = null;
  let typing;

  const showDetail = () => {
    refreshKey = (place.key ? showKey : showFolderHistory)(detail, place, onChange, nextDetailSignal());
    refreshKey?.();
  };
  const onChange = (hasChanged) => {
    if (!hasChanged) return;
    list.open(place);
    if (refreshKey) refreshKey();
    else showDetail();
  };
  const go = (next) => {
    const previous = place;
    place = next;
    root.classList.toggle('has-key', place.key !== '');
    if (unescapeBytes(search.value) !== place.find) search.value = escapeBytes(place.find);
    patch(path, breadcrumbs(place.folder));
    if (place.folder !== previous.folder || place.find !== previous.find) {
      list.open(place);
    } else {
      list.place = place;
      list.draw();
    }
    if (place.key !== previous.key || place.folder !== previous.folder) showDetail();
  };
  const find = () => {
    if (signal.aborted) return;
    history.replaceState(null, '', linkTo({ ...place, find: unescapeBytes(search.value) }));
    go({ ...place, find: unescapeBytes(search.value) });
  };
  const oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(() => ready.then(find), TYPING_PAUSE_MS);
  };
  const createKey = async () => {
    const key = await editKey(place.folder, null);
    if (!key) return;
    onChange(true);
    location.hash = linkTo({ folder: folderOf(key), key });
  };

  const search = input({ type: 'search', placeholder: t('Find a key'), 'aria-label': t('Find a key'), oninput });
  const searchBox = h('div.search', icon('search'), search, h('kbd', '/'));
  const create = button(t('New key'), createKey, { kind: 'primary', symbol: 'plus', disabled: true });
  fill(root, heading(t('Keys'), t('Read and edit keys, see who changed them, and undo changes.'), create),
    h('div.browser', h('section.card.list', { onkeydown: moveFocus }, searchBox, path, list.element), detail));

  // Without a leader the roles cannot be read; the permissions from the last visit then apply.
  const ready = loadPermissions().catch(() => {}).then(() => (create.disabled = !mayWriteAnything()));
  const update = ({ folder = '', key = '', find: text }) => {
    const typed = place.folder === undefined ? search.value : '';
    go({ folder: unescapeBytes(folder), key: unescapeBytes(key), find: unescapeBytes(text ?? typed) });
  };
  let revision = cluster.header.revision;
  ready.then(() => update(parameters));
  onCluster(signal, () => {
    if (revision === cluster.header.revision || !list.list) return;
    revision = cluster.header.revision;
    list.refresh();
    refreshKey?.();
  });
  return (next) => ready.then(() => update(next));
}
