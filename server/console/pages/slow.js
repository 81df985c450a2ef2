// Lists the recent slow requests of all members, with the stages in which they spent their time.
import { call } from './api.js';
import { cluster, nameOf, onCluster } from './cluster.js';
import { escapeBytes, formatMicros, formatTime, fromBase64, number, t } from './text.js';
import { badge, card, empty, fill, h, heading, needsRoot, show, table } from './ui.js';

const ROWS_MAX = 100;

const STAGES = {
  queue: { colour: 'series-3', label: t('Queue'), advice: t('Check the CPU load of the member.') },
  leader: { colour: 'series-4', label: t('Waiting for a leader'),
    advice: t('An election was running. Look for restarts and network faults.') },
  commit: { colour: 'series-0', label: t('Commit'), advice: t('Check the disk sync times and the network latency between the members.') },
  index: { colour: 'series-5', label: t('Confirming a read'), advice: t('Check the network latency to the leader.') },
  apply: { colour: 'series-1', label: t('Apply'), advice: t('Look for large transactions, or a member that is behind.') },
  read: { colour: 'series-2', label: t('Reading'), advice: t('Set a limit on large range reads, and fetch them page by page.') },
  answer: { colour: 'series-6', label: t('Reply'), advice: t('Check the CPU load of the member.') },
};

const formatMs = (ms) => formatMicros(1000 * number(ms));

function toRow(request, longestMs) {
  const stages = (request.stages ?? []).filter(({ name, took_ms }) => took_ms && name in STAGES);
  const longest = STAGES[stages.toSorted((a, b) => b.took_ms - a.took_ms)[0]?.name];
  const toPart = ({ name, took_ms }) =>
    h(`span.${STAGES[name].colour}`, { title: `${STAGES[name].label}: ${formatMs(took_ms)}`,
      style: { width: `${(100 * took_ms) / longestMs}%` } });
  const key = request.key && escapeBytes(fromBase64(request.key)) + (request.key_is_cut ? '…' : '');
  const failed = request.code !== 'OK' && [' ', badge(request.code, 'bad')];
  return {
    cells: [
      [formatTime(request.time_ms), h('small', nameOf(request.member))],
      [h('strong', request.method.split('/').pop()), failed, key && h('small.mono', key)],
      [h('strong', formatMs(request.took_ms)), longest && h('span.stages', stages.map(toPart))],
      longest ? [h(`span.swatch.${longest.colour}`, longest.label), h('small', longest.advice)] : '–',
    ],
  };
}

async function drawRequests(signal) {
  const { requests = [], threshold_ms } = await call('console/slow', {}, signal);
  const newest = requests.sort((a, b) => b.time_ms - a.time_ms).slice(0, ROWS_MAX);
  const longestMs = Math.max(...newest.map(({ took_ms }) => number(took_ms)));
  const title = threshold_ms ? t('Requests that took {time} or longer', { time: formatMs(threshold_ms) })
    : t('This member records no slow requests');
  const hint = t('--warning-unary-request-duration sets the limit.');
  if (newest.length === 0) return card(title, null, empty('check', t('No slow requests'), hint));
  return card(title, h('small', t('Keys are shown only for requests to {name}.', { name: nameOf(cluster.header.member_id) })),
    table([t('Time'), t('Request'), t('Duration'), t('Longest stage')], newest.map((request) => toRow(request, longestMs))));
}

export function slowPage(root, _, signal) {
  const content = h('div', !cluster.is_root && needsRoot());
  fill(root, heading(t('Slow requests'), t('The latest slow requests of each member, and where they spent their time.')), content);
  if (cluster.is_root) onCluster(signal, () => show(content, () => drawRequests(signal), signal));
}
