// Lists the changes of a key or folder by revision, and undoes a revision after a preview.
import { call, encodeRange, writeOrFail } from './api.js';
import { mayWrite } from './cluster.js';
import { isHidden } from './records.js';
import { escapeBytes, formatCount, formatTime, fromBase64, number, printable, t } from './text.js';
import { badge, button, checkbox, dialog, empty, failure, h, keyLink, note, noteField, patch, renewable, toast } from './ui.js';
import { diff } from './value.js';

const CHANGES_PER_PAGE = 20;
const HIDDEN_CHANGES_PER_REQUEST = 200; // after a request that has found only hidden changes
const REQUESTS_PER_PAGE = 20; // a request may find nothing, because its work is limited
const SHOWN_BYTES_MAX = 16384;
const KEYS_SHOWN_MAX = 3; // of one revision
const UNDONE_KEYS_MAX = 128; // the default of --max-txn-ops
const TABLES = '__keel/tables/';
const COUNTERS = '__keel/counters/';

const sideOf = (version) => version && { bytes: fromBase64(version.value), size: version.value_size && number(version.value_size) };

export function kindOf({ before, after }) {
  if (!after) return badge(t('Deleted'), 'bad');
  return before ? badge(t('Changed'), 'accent') : badge(t('Created'), 'neutral');
}

// ---- undo ----

// Returns all changes of a revision in the range, with whole values. Only the server writes the keys of its indexes.
async function readRevision(range, revision) {
  const changes = [];
  let isFound = false;
  const request = { ...encodeRange(range), min_revision: revision, max_revision: revision, limit: UNDONE_KEYS_MAX + 1 };
  do {
    const page = await call('history/changes', request);
    isFound ||= Boolean(page.changes);
    changes.push(...(page.changes ?? []).filter(({ key }) => !fromBase64(key).startsWith(TABLES)));
    request.page_token = page.next_page_token;
    if (changes.length > UNDONE_KEYS_MAX) {
      throw new Error(t('This revision changed more than {count} keys. Undo it with keelctl undo.', { count: UNDONE_KEYS_MAX }));
    }
  } while (request.page_token);
  if (!isFound) throw new Error(t('This revision was compacted. keelctl undo can read it from the archive.'));
  return changes;
}

// A key with a lease is a lock or says that a program is alive. The rules are those of client/cpp/undo.cc.
async function planUndo({ key, before, after }) {
  const subject = (kind) => h('div.subject', h('span.mono', escapeBytes(fromBase64(key))), kind);
  const skip = (reason) => ({ isSkipped: true, preview: h('div.change', subject(badge(t('Skipped'))), note('neutral', reason)) });
  const { lease, expires_at_ms } = before ?? {};
  if (lease && number((await call('lease/timetolive', { ID: lease })).TTL) < 0) {
    return skip(t('Its old lease has ended, so nothing would ever delete this key.'));
  }
  if (expires_at_ms && number(expires_at_ms) <= number((await call('keel/txn')).time_ms)) return skip(t('Its old TTL has run out.'));
  const current = (await call('kv/range', { key })).kvs?.[0];
  if (fromBase64(key).startsWith(COUNTERS) && number(fromBase64(before?.value)) < number(fromBase64(current?.value))) {
    return skip(t('The ID counter of a table is never rolled back, so that no ID is used twice.'));
  }
  const isChangedSince = current?.mod_revision !== after?.mod_revision;
  const interferesWithLease = before ? lease && lease !== current?.lease : current?.lease;
  const preview = h('div.change', subject(kindOf({ before: current, after: before })),
    isChangedSince && note('warn', t('This key has changed again since. It is left alone, unless you overwrite the later changes.')),
    interferesWithLease && note('warn', t('This key belongs to a lease. If it is a lock, the undo may change who holds it.')),
    expires_at_ms && note('neutral', t('The key will expire at {time}.', { time: formatTime(expires_at_ms) })),
    diff(sideOf(current), sideOf(before)));
  const value = before ? fromBase64(before.value) : null;
  const lifetime = { lease, expires_at_ms };
  return { isChangedSince, interferesWithLease, preview, key: fromBase64(key), revision: current?.mod_revision, value, lifetime };
}

async function undo(range, revision) {
  const plans = await Promise.all((await readRevision(range, revision)).map(planUndo));
  const writes = plans.filter(({ isSkipped }) => !isSkipped);
  const unchanged = writes.filter(({ isChangedSince }) => !isChangedSince);
  const content = [
    h('p', writes.length === 0 ? t('Nothing can be undone.')
      : t('The undo is a new revision, which watchers see and which you can undo too. It makes these changes:')),
    plans.map(({ preview }) => preview),
    unchanged.length < writes.length && checkbox(t('Overwrite the later changes'), { name: 'overwrite', required: unchanged.length === 0 }),
    writes.some(({ interferesWithLease }) => interferesWithLease) && checkbox(t('Also change keys that have a lease'), { required: true }),
    writes.length > 0 && noteField(),
  ];
  const submit = writes.length > 0 && ((form) => writeOrFail(form.overwrite ? writes : unchanged, form.note));
  const name = { revision: formatCount(revision) };
  const isUndone = await dialog({ title: t('Undo revision {revision}', name), content, action: t('Undo'), submit, style: 'wide' });
  if (isUndone) toast(t('Revision {revision} is undone.', name));
  return isUndone;
}

// ---- the list ----

function groupByRevision(changes) {
  const groups = [];
  for (const change of changes) {
    if (groups.at(-1)?.[0].revision === change.revision) groups.at(-1).push(change);
    else groups.push([change]);
  }
  return groups;
}

// Returns { element, reload }. The element is empty until the first reload.
export function historyOf(range, { onChange, signal, showsKeys }) {
  const element = h('div.history');
  const nextSignal = renewable(signal);

  const drawRevision = (changes, mayContinue) => {
    const [{ revision, time_ms, user, note: remark }] = changes;
    const disabled = !changes.every(({ key }) => mayWrite(fromBase64(key)));
    const drawChange = (change) => h('div.change',
      showsKeys && h('div.subject', keyLink(fromBase64(change.key)), kindOf(change)), diff(sideOf(change.before), sideOf(change.after)));
    const hidden = changes.length - KEYS_SHOWN_MAX;
    return h('li', { 'data-id': revision },
      h('header', h('strong', t('Revision {revision}', { revision: formatCount(revision) })), !showsKeys && kindOf(changes[0]),
        h('span.who', [user, time_ms && formatTime(time_ms)].filter(Boolean).join(' · ')),
        button(t('Undo'), () => undo(range, revision).then(onChange), { kind: 'quiet', symbol: 'undo', disabled })),
      remark && h('blockquote', printable(remark, 1024)),
      changes.slice(0, KEYS_SHOWN_MAX).map(drawChange),
      hidden > 0 && h('p.cut', t('and {count} more', { count: formatCount(hidden) + (mayContinue || changes.at(-1).isCut ? '+' : '') })));
  };

  const draw = (list) => {
    const groups = groupByRevision(list.changes);
    const isCompacted = !list.hasMore && number(list.start?.revision) > 1;
    patch(element,
      h('ol', groups.map((changes) => drawRevision(changes, list.hasMore && changes === groups.at(-1)))),
      groups.length === 0 && !list.hasMore && empty('clock', t('No changes in the kept history')),
      list.hasMore && h('footer', button(t('Show older changes'), () => loadMore(list))),
      isCompacted && h('footer',
        h('small', t('Changes up to revision {revision} are compacted. keelctl history can read them from the archive.',
        { revision: formatCount(list.start.revision) }))));
  };

  const loadMore = async (list) => {
    if (list.isLoading) return;
    list.isLoading = true;
    const wanted = list.changes.length + CHANGES_PER_PAGE;
    try {
      for (let request = 0; request < REQUESTS_PER_PAGE && list.changes.length < wanted; request += 1) {
        const limit = list.isAmongHidden ? HIDDEN_CHANGES_PER_REQUEST : CHANGES_PER_PAGE;
        const limits = { limit, value_bytes_max: SHOWN_BYTES_MAX, page_token: list.token, max_revision: list.newest };
        const page = await call('history/changes', { ...encodeRange(range), ...limits }, list.signal);
        const shown = (page.changes ?? []).filter(({ key }) => !isHidden(fromBase64(key), range.from));
        list.changes.push(...shown);
        list.isAmongHidden = Boolean(page.changes) && shown.length === 0;
        Object.assign(list, { token: page.next_page_token, hasMore: Boolean(page.next_page_token), start: page.start });
        if (!list.hasMore) break;
        // The rest of a large revision would not be shown, so skip it.
        const last = groupByRevision(list.changes).at(-1) ?? [];
        if (last.length < CHANGES_PER_PAGE || last.at(-1).isCut) continue;
        last.at(-1).isCut = true;
        Object.assign(list, { token: undefined, newest: last[0].revision - 1 });
      }
      draw(list);
    } catch (error) {
      if (!list.signal.aborted) patch(element, failure(error, reload));
    }
    list.isLoading = false;
  };

  return { element, reload: () => loadMore({ changes: [], signal: nextSignal() }) };
}
