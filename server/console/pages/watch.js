// Shows the changes of a prefix as they happen. After a break it continues where it stopped.
import { encodeRange, explain, stream } from './api.js';
import { loadPermissions, readableRanges } from './cluster.js';
import { kindOf } from './history.js';
import { isHidden } from './records.js';
import { formatClock, formatCount, fromBase64, number, t, unescapeBytes } from './text.js';
import { badge, button, empty, fill, h, heading, icon, input, keyLink, link, note, patch, renewable, sleep, table } from './ui.js';
import { preview } from './value.js';

const ROWS_MAX = 200;
const DRAW_MS = 250;
const RETRY_MS = 1000;

function addEvents(feed, events) {
  feed.count += events.length;
  for (const { type, kv } of events.slice(-ROWS_MAX)) {
    const change = { before: kv.version !== '1', after: type !== 'DELETE' };
    // Keep only the start of a value, which may have megabytes.
    const value = preview(fromBase64(kv.value?.slice(0, 400)));
    feed.rows.unshift({ timeMs: Date.now(), revision: kv.mod_revision, key: fromBase64(kv.key), change, value });
  }
  feed.rows.length = Math.min(feed.rows.length, ROWS_MAX);
}

// Each range has its own watcher, whose id is its position plus 1, and its own next revision.
async function follow(feed, ranges, signal) {
  const nextRevisions = ranges.map(() => 0);
  while (!signal.aborted) {
    const requests = ranges.map((range, at) =>
      ({ create_request: { ...encodeRange(range), watch_id: at + 1, start_revision: nextRevisions[at] } }));
    try {
      for await (const message of stream('watch', requests, signal)) {
        const at = number(message.watch_id) - 1;
        if (message.canceled) {
          const problem = message.compact_revision ? t('The watch has missed changes that are now compacted.')
            : explain(message.cancel_reason ?? '', message.cancel_details);
          return Object.assign(feed, { state: 'ended', problem });
        }
        if (message.created) nextRevisions[at] ||= number(message.header.revision) + 1;
        if (message.events) nextRevisions[at] = number(message.events.at(-1).kv.mod_revision) + 1;
        addEvents(feed, (message.events ?? []).filter(({ kv }) => !isHidden(fromBase64(kv.key), feed.prefix)));
        Object.assign(feed, { state: nextRevisions.includes(0) ? 'connecting' : 'live', problem: null });
      }
    } catch (error) {
      feed.problem = error instanceof TypeError ? t('The member does not answer.') : error.message;
    }
    feed.state = 'connecting';
    await sleep(RETRY_MS);
  }
}

function drawFeed({ rows, state, problem }) {
  const toRow = ({ timeMs, revision, change, key, value }) =>
    ({ cells: [h('small', formatClock(timeMs)), formatCount(revision), kindOf(change), keyLink(key), h('span.mono.preview', value)] });
  return [
    problem && note('bad', problem),
    rows.length > 0 && table([t('Time'), t('Revision'), t('Event'), t('Key'), t('Value')], rows.map(toRow)),
    rows.length === 0 && state !== 'ended' && empty('watch', t('Waiting for changes'), t('Writes to this prefix appear here at once.')),
  ];
}

export function watchPage(root, parameters, signal) {
  const nextSignal = renewable(signal);
  const prefix = input({ value: parameters.prefix, placeholder: t('Prefix, or empty for all keys'), 'aria-label': t('Prefix') });
  const status = h('div.actions');
  const events = h('div.events');
  let feed;
  let isPaused = false;
  let drawn;

  const draw = () => {
    const states = { live: badge(t('Live'), 'good'), connecting: badge(t('Connecting'), 'warn'), ended: badge(t('Ended'), 'bad') };
    patch(status, h('small', t('Events: {count}', { count: formatCount(feed.count) })), isPaused ? badge(t('Paused')) : states[feed.state],
      button(isPaused ? t('Continue') : t('Pause'), () => (isPaused = !isPaused)));
    const state = [feed.count, feed.state, feed.problem].join();
    if (!isPaused && state !== drawn) patch(events, drawFeed(feed));
    if (!isPaused) drawn = state;
  };
  const start = async () => {
    const watching = nextSignal();
    const started = (feed = { rows: [], count: 0, state: 'connecting', prefix: unescapeBytes(prefix.value) });
    isPaused = false;
    await loadPermissions().catch(() => {});
    const ranges = readableRanges(started.prefix);
    if (ranges.length > 0) follow(started, ranges, watching);
    else Object.assign(started, { state: 'ended', problem: t('You have no permission to read these keys') });
  };
  const onsubmit = (event) => {
    event.preventDefault();
    history.replaceState(null, '', link('watch', { prefix: prefix.value }));
    start();
  };

  const form = h('form.toolbar', { onsubmit }, h('div.search', icon('search'), prefix), h('button.plain', t('Watch')));
  fill(root, heading(t('Watch'), t('The newest {count} changes, as they happen.', { count: ROWS_MAX })),
    h('section.card', h('header', form, status), events));
  start();
  draw();
  const timer = setInterval(draw, DRAW_MS);
  signal.addEventListener('abort', () => clearInterval(timer));
}
