// Describes a folder: whether its history is kept. Deletes the folder after a preview.
import { call, deleteOperation, encodeRange, isUnchanged, rangeOfPrefix, transact } from './api.js';
import { cluster, mayReadAll, mayWriteAll } from './cluster.js';
import { escapeBytes, formatCount, formatSeconds, fromBase64, number, t } from './text.js';
import { button, checkbox, confirmDanger, dialog, facts, field, h, input, link, note, noteField, toast } from './ui.js';

const NAMES_SHOWN_MAX = 200;
const DAY_MS = 86_400_000;

async function deleteFolder(folder) {
  const range = rangeOfPrefix(folder);
  const { header, count, kvs = [] } = await call('kv/range', { ...encodeRange(range), keys_only: true, limit: NAMES_SHOWN_MAX });
  if (kvs.length === 0) throw new Error(t('No keys here'));
  const content = [
    h('p', t('You can undo this until the history is compacted.')),
    h('strong', t('Keys to delete: {count}', { count: formatCount(count) })),
    h('div.diff', h('pre.code', { tabindex: 0 }, kvs.map(({ key }) => h('del', escapeBytes(fromBase64(key))))),
      count > kvs.length && h('p.cut', t('and {count} more', { count: formatCount(count - kvs.length) }))),
    kvs.some(({ lease }) => lease) && note('warn', t('Some of these keys have leases. They may be locks or running instances.')),
    noteField(),
    checkbox(t('Delete all these keys'), { required: true }),
  ];
  const submit = async (form) => {
    if (await transact(isUnchanged(range, header.revision, count), [deleteOperation(range)], form.note)) return;
    throw new Error(t('Somebody has changed these keys meanwhile. Close this dialog and look again.'));
  };
  const isDeleted = await confirmDanger(t('Delete {name}?', { name: escapeBytes(folder) }), content, t('Delete'), submit);
  if (isDeleted) toast(t('Deleted.'));
  return isDeleted;
}

function keepHistory(folder, kept) {
  const days = kept ? number(kept.for_ms) / DAY_MS : 365;
  const content = [
    h('p', t('Compaction keeps every change that is within either limit. Set both to 0 to stop keeping the history of this folder.')),
    field(t('Days'), input({ name: 'days', type: 'number', min: 0, max: 36_500, step: 'any', value: days })),
    field(t('Newest versions'), input({ name: 'versions', type: 'number', min: 0, value: number(kept?.versions) })),
    kept && note('warn', t('Lowering a limit permanently deletes older changes.')),
  ];
  const submit = (form) =>
    call('history/keep', { prefix: btoa(folder), for_ms: Math.ceil(form.days * DAY_MS), versions: number(form.versions) });
  return dialog({ title: t('Keep the history of {name}', { name: escapeBytes(folder) }), content, action: t('Save'), submit });
}

function describeKept(kept, folder) {
  if (!kept) return t('Only until the next compaction');
  const count = formatCount(kept.versions);
  const limits = [kept.for_ms && formatSeconds(kept.for_ms / 1000), kept.versions && t('{count} versions', { count })];
  const prefix = escapeBytes(fromBase64(kept.prefix));
  return [t('Kept for {limits}', { limits: limits.filter(Boolean).join(' / ') }),
    fromBase64(kept.prefix) !== folder && [' · ', h('a.mono', { href: link('keys', { folder: prefix }) }, prefix || t('All keys'))]];
}

export async function describeFolder(folder, onChange, signal) {
  const range = rangeOfPrefix(folder);
  // The list needs a quorum, and the rest of the card does not.
  const list = cluster.leader && await call('history/kept', {}, signal).catch(() => null);
  const kept = list?.prefixes?.find(({ prefix }) => folder.startsWith(fromBase64(prefix)));
  const mayKeep = cluster.is_root && list && (!kept || fromBase64(kept.prefix) === folder);
  return h('section.card.key.folder',
    h('header', h('h2.mono', escapeBytes(folder)), h('div.actions',
      h('a.button.quiet', { href: link('releases', { name: escapeBytes(folder) }) }, t('Releases')),
      mayKeep && button(t('Keep the history'), () => keepHistory(folder, kept).then(onChange)),
      button(t('Delete the folder'), () => deleteFolder(folder).then(onChange),
        { kind: 'caution', disabled: !mayReadAll(range) || !mayWriteAll(range) }))),
    facts([t('History'), list && (kept || mayReadAll(range)) ? describeKept(kept, folder) : '–']));
}
