// Shows the archive and the flags that restore from it, and downloads a snapshot.
import { call, stream } from './api.js';
import { cluster, onCluster, rehearsalState } from './cluster.js';
import {
  formatBytes, formatClock, formatCount, formatDate, formatMicros, formatTime, fromBase64, number, quoteForShell, t, toArray,
} from './text.js';
import {
  button, card, command, download, empty, field, fill, h, heading, input, meter, needsRoot, note,
  patch, renewable, show, table, tile, toast,
} from './ui.js';

const RELIST_MS = 5_000;
const PARTS_PER_BLOB = 64; // the browser can move blobs to its disk, but not arrays

const timeOf = (base) => (base.time_ms ? formatTime(base.time_ms) : t('before the first write'));

function rehearsalTile(report) {
  const [level, word] = {
    unknown: ['warn', t('Unknown')], off: ['warn', t('Off')], failed: ['bad', t('Failed')],
    overdue: ['warn', t('Overdue')], pending: ['neutral', t('Not yet')], passed: ['good', t('Passed')],
  }[rehearsalState(report)];
  const ms = report?.archive?.rehearsal_passed_ms;
  return tile(t('Restore rehearsal'), h(`span.health.${level}`, word), ms && t('last passed: {time}', { time: formatTime(ms) }));
}

function archiveTiles({ segments, size_bytes }) {
  const state = cluster.leader?.report?.archive;
  const level = !state ? 'warn' : state.has_alarm ? 'bad' : 'good';
  const behind = state && t('{time} behind the cluster', { time: formatMicros(1000 * number(state.exposure_ms)) });
  const newest = state?.restorable_ms;
  return h('div.tiles',
    tile(t('Archive'), h(`span.health.${level}`, { good: t('Up to date'), warn: t('Unknown'), bad: t('Failing') }[level]), behind),
    tile(t('Restorable up to'), newest ? formatClock(newest) : '–', newest && formatDate(newest)),
    rehearsalTile(cluster.leader?.report),
    tile(t('Size'), formatBytes(size_bytes), t('Segments: {count}', { count: formatCount(segments) })));
}

function restoreCard({ directory }) {
  const [start, to] = cluster.has_own_ca
    ? ['keelctl restore --replace --address=HOST --recovery-key=FILE ', 'to']
    : ['--restore-from=', 'restore-to-time'];
  const flags = (time) => command(`${start}${quoteForShell(directory)}${time ? ` --${to}=${time}` : ''}`);
  const shown = h('div', flags());
  const moment = input({ type: 'datetime-local', step: 1, oninput: () => fill(shown, flags(new Date(moment.value).toJSON())) });
  return card(t('Point-in-time recovery'), null, h('div.body',
    h('p', cluster.has_own_ca
      ? t('Stop all members, run this command on one host, and let the others join. For only a few keys, use Undo instead.')
      : t('Stop all members, move their data directories away, and start them with these flags. For only a few keys, use Undo instead.')),
    !cluster.has_own_ca && h('p', t('Give all members the same --initial-cluster, and leave out --initial-cluster-state.')),
    h('p', t('You can restore to any time within the setting archive-retention. For earlier times, only daily snapshots are kept.')),
    field(t('Restore to this time (in your time zone)'), moment), shown));
}

function snapshotCard(signal) {
  const status = h('div.actions');
  const nextSignal = renewable(signal);
  const drawIdle = () => patch(status, button(t('Download a snapshot'), save, { kind: 'plain', symbol: 'download' }));
  const save = async () => {
    const [blobs, parts] = [[], []];
    let size = 0;
    let revision;
    let remaining = Infinity;
    const drawProgress = () =>
      patch(status, button(t('Cancel'), nextSignal), meter(size / (size + remaining)), h('small', formatBytes(size)));
    try {
      drawProgress();
      for await (const message of stream('maintenance/snapshot', [{}], nextSignal())) {
        parts.push(toArray(fromBase64(message.blob)));
        revision ??= message.header.revision;
        size += parts.at(-1).length;
        remaining = number(message.remaining_bytes);
        if (parts.length < PARTS_PER_BLOB) continue;
        blobs.push(new Blob(parts.splice(0)));
        drawProgress();
      }
      if (remaining > 0) throw new Error(t('The member does not answer.'));
      download(`keel-revision-${revision}.db`, [...blobs, ...parts]);
      toast(t('Saved.'));
    } finally {
      drawIdle();
    }
  };
  drawIdle();
  return card(t('Snapshot'), null, h('div.body',
    h('p', t('One unencrypted file with all keys, leases and users. For regular backups, use keelctl snapshot save.')), status));
}

function drawArchive(archive) {
  if (!archive.directory) {
    const hint = t('To turn on continuous backups and point-in-time recovery, run keelctl settings set archive ADDRESS.');
    return h('section.card', empty('archive', t('There is no archive'), hint));
  }
  const toRow = (base) => ({ cells: [timeOf(base), formatCount(base.revision), formatBytes(base.size_bytes)] });
  return [
    archiveTiles(archive),
    archive.gaps && note('warn', t('The archive has gaps. You cannot restore to a time in a gap. keelctl archive status lists them.')),
    archive.bases && card(t('Full snapshots'), h('small.mono', archive.directory),
      table([t('Time'), t('Revision'), t('Size')], archive.bases.toReversed().map(toRow))),
  ];
}

export function backupsPage(root, _, signal) {
  const title = heading(t('Backups'),
    t('The archive is a continuous backup of every write. A snapshot is a one-time backup in a single file.'));
  if (!cluster.is_root) return fill(root, title, needsRoot());
  const content = h('div.stack');
  const restore = h('div.stack');
  let listing;
  let listedMs = 0;
  fill(root, title, content, restore, snapshotCard(signal));
  onCluster(signal, () => show(content, async () => {
    if (Date.now() - listedMs > RELIST_MS) [listing, listedMs] = [call('console/archive', {}, signal), Date.now()];
    const archive = await listing.catch((error) => {
      listedMs = 0;
      throw error;
    });
    if (archive.directory && !restore.firstChild) fill(restore, restoreCard(archive));
    return drawArchive(archive);
  }, signal));
}
