// Draws the load of the last five minutes, with one line for each member and a shared cursor.
import { cluster, onCluster, WINDOW_MS } from './cluster.js';
import { formatBytes, formatClock, formatMicros, formatRate, number, t } from './text.js';
import { h, patch } from './ui.js';

const GAP_MS = 7000; // a line breaks where samples are missing for this long
const sum = (values) => values.reduce((a, b) => a + b, 0);
const highest = (values) => Math.max(0, ...values);
const formatPercent = (cores) => `${formatRate(cores * 100)}%`;

// `total` combines the members into the headline. The axis reaches at least to `least`.
const CHARTS = [
  { title: t('Writes per second'), field: 'writes_per_s', format: formatRate, total: highest, least: 10 },
  { title: t('Reads per second'), field: 'reads_per_s', format: formatRate, total: sum, least: 10 },
  { title: t('Request latency, p99'), field: 'request_p99_us', format: formatMicros, total: highest, least: 1000 },
  { title: t('Disk sync, p99'), field: 'sync_p99_us', format: formatMicros, total: highest, least: 1000 },
  { title: t('Events per second'), field: 'events_per_s', format: formatRate, total: sum, least: 10 },
  { title: t('CPU'), field: 'cpu_cores', format: formatPercent, total: highest, least: 0.1 },
  { title: t('Memory'), field: 'memory_bytes', format: formatBytes, total: highest, least: 1 << 20 },
  { title: t('Stored data'), field: 'data_bytes', format: formatBytes, total: highest, least: 1 << 20 },
];

function axisTop({ field, least }, peak) {
  const wanted = Math.max(least, peak);
  if (field.endsWith('_bytes')) return 2 ** Math.ceil(Math.log2(wanted));
  const power = 10 ** Math.floor(Math.log10(wanted));
  return power * [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= wanted * 0.999);
}

// The clocks of the members may differ, so a sample's age counts from the newest one of its member.
function pointsOf({ history }, field, nowMs) {
  const newestMs = number(history.samples.at(-1)?.time_ms) + (nowMs - history.seenMs);
  return history.samples.map((sample) => ({ ageMs: newestMs - sample.time_ms, value: number(sample[field]) }));
}

function drawLine(points, top, spanMs) {
  const runs = [];
  points.forEach((point, at) => {
    if (at === 0 || points[at - 1].ageMs - point.ageMs > GAP_MS) runs.push([]);
    runs.at(-1).push([(100 - (100 * point.ageMs) / spanMs).toFixed(2), (100 - (100 * point.value) / top).toFixed(2)]);
  });
  return [
    h('path.area', { d: runs.map((run) => `M${run[0][0]},100L${run.join('L')}V100z`).join('') }),
    h('path.line', { d: runs.map((run) => `M${run.join('L')}`).join('') }),
  ];
}

function drawChart(chart, { nowMs, spanMs, cursor, hovered }) {
  const lines = cluster.members.map((member) =>
    ({ member, points: pointsOf(member, chart.field, nowMs).filter(({ ageMs }) => ageMs <= spanMs) }));
  const top = axisTop(chart, highest(lines.flatMap(({ points }) => points.map(({ value }) => value))));
  const ageMs = (1 - (cursor ?? 1)) * spanMs;
  const values = lines.flatMap(({ member, points }) => {
    const point = points.findLast((each) => Math.abs(each.ageMs - ageMs) <= 1500);
    return point ? [{ member, value: point.value }] : [];
  });
  const tooltip = hovered === chart.field && h(`div.tooltip.${cursor > 0.5 ? 'left' : 'right'}`, h('small', formatClock(nowMs - ageMs)),
    values.map(({ member, value }) => h('div', h(`span.swatch.${member.colour}`, member.name), h('strong', chart.format(value)))));
  return h('figure.chart',
    h('figcaption', h('span', chart.title),
      h('strong', values.length > 0 ? chart.format(chart.total(values.map(({ value }) => value))) : '–')),
    h('div.plot', { 'data-field': chart.field },
      h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
        h('path.grid', { d: 'M0 0H100M0 50H100M0 100H100' }),
        lines.map(({ member, points }) => h(`g.${member.colour}`, drawLine(points, top, spanMs))),
        cursor !== null && h('path.cursor', { d: `M${cursor * 100} 0V100` })),
      h('small.top', chart.format(top)), tooltip),
    h('div.times', h('small', formatClock(nowMs - spanMs)), h('small', formatClock(nowMs))));
}

export function charts(signal) {
  const section = h('section.charts');
  const view = { cursor: null, hovered: null };
  const draw = () => {
    view.nowMs = highest(cluster.members.map(({ history }) => history.seenMs)) || Date.now();
    // A young cluster fills the width too.
    const oldestMs = highest(cluster.members.map((member) => pointsOf(member, '', view.nowMs)[0]?.ageMs ?? 0));
    view.spanMs = Math.min(WINDOW_MS, Math.max(20_000, oldestMs));
    const legend = cluster.members.filter(({ hasStarted }) => hasStarted).map((member) => h(`span.swatch.${member.colour}`, member.name));
    patch(section, h('header', h('h2', t('Load')), h('div.legend', legend)), h('div.grid', CHARTS.map((chart) => drawChart(chart, view))));
  };
  section.onpointermove = section.onpointerleave = (event) => {
    const plot = event.type === 'pointermove' ? event.target.closest('.plot') : null;
    if (!plot && view.cursor === null) return;
    const box = plot?.getBoundingClientRect();
    Object.assign(view, { cursor: plot && (event.clientX - box.left) / box.width, hovered: plot?.dataset.field });
    draw();
  };
  onCluster(signal, draw);
  return section;
}
