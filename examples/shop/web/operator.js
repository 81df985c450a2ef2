// The operator's page. It asks the operator service for the status every second.
import { action, api, el, field, language, loginForm, notify, session, show, showHeader, sleep, t } from './common.js';

const SERVICES = ['user', 'order', 'payment', 'article', 'bank', 'operator', 'agent'];
const CHART_POINTS = 120;
const TILES = [
  { name: 'ordersPerSecond', series: 'shop:orders_per_second', format: (value) => value.toFixed(1), scaleMin: 1, values: [] },
  { name: 'requestsPerSecond', series: 'shop:requests_per_second', format: (value) => value.toFixed(0), scaleMin: 10, values: [] },
  { name: 'errorRate', series: 'shop:error_ratio', format: (value) => `${(100 * value).toFixed(2)}%`, scaleMin: 0.02, values: [] },
];

function chart({ values, scaleMin }) {
  const svg = (tag, attributes) => {
    const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    return element;
  };
  const top = 1.1 * Math.max(scaleMin, ...values);
  const points = values.map((value, i) => `${i},${38 - (38 * value) / top}`).join(' ');
  const end = Math.max(values.length - 1, 0);
  const image = svg('svg', { viewBox: `0 0 ${Math.max(end, 20)} 40`, preserveAspectRatio: 'none', 'aria-hidden': true });
  image.append(svg('polygon', { points: `0,40 ${points} ${end},40` }), svg('polyline', { points }));
  return image;
}

const section = (name, ...parts) => el('section.card', { id: name }, el('h2', t(name)), ...parts);
const chip = (state, title, detail) => el(`div.chip.${state}`, el('b', title), el('span.hint', detail));

function statusView({ instances, events, dead_letters: deadLetters, series }) {
  const named = (name) => (series ?? []).filter(({ metric }) => metric.__name__ === name).map(({ metric, value }) => ({ ...metric, value: Number(value[1]) }));
  const tiles = TILES.map((tile) => {
    const value = named(tile.series)[0]?.value;
    if (value !== undefined) tile.values = [...tile.values, value].slice(-CHART_POINTS);
    return el('div.card.tile', el('span.hint', t(tile.name)), el('b', value === undefined ? '–' : tile.format(value)), chart(tile));
  });
  const members = named('shop:member_state').sort((a, b) => a.instance.localeCompare(b.instance)).map(({ instance, value }) => {
    const state = ['down', 'follower', 'leader'][value];
    const pid = named('shop:member_pid').find(({ member }) => member === instance)?.value;
    return chip(state, instance, pid ? `${t(state)} · ${t('process', pid)}` : t(state));
  });
  const services = SERVICES.map((service) => {
    const running = instances[service];
    return el('div.service', el('span', service),
      el('div.chips', running.map((each) => chip('up', each.address, t('process', each.labels.pid))), !running.length && chip('down', t('down'), '')));
  });
  const alerts = named('ALERTS').filter((alert) => alert.alertstate === 'firing').map((alert) =>
    el('p.row', el('span.grow', [alert.alertname, alert.of, alert.queue, alert.instance].filter(Boolean).join(' · ')), el('span.badge.refused', t('alert firing'))));
  const eventLines = events.slice(0, 12).map(({ time_ms: time, kind, subject }) => el('p.row',
    el('span.hint', new Date(time).toLocaleTimeString(language, { hour12: false })), el('span.grow', subject),
    el(`span.badge.${['killed', 'frozen', 'alert firing'].includes(kind) ? 'refused' : 'paid'}`, t(kind))));
  const letters = deadLetters.map(({ id, queue, error }) => el('p.row', el('span.grow', `${queue}: ${error}`),
    el('button.plain', { onclick: action(() => api('POST', `operator/dead-letters/${id}`)) }, t('retry'))));
  const orHint = (lines, hint) => (lines.length ? lines : el('p.hint', t(hint)));
  return [
    el('div.tiles', tiles),
    el('div.columns',
      el('div', section('members', el('div.chips', orHint(members, 'noPrometheus'))), section('instances', services)),
      el('div', section('alerts', orHint(alerts, members.length ? 'noAlerts' : 'noPrometheus')),
        letters.length > 0 && section('deadLetters', letters), section('events', orHint(eventLines, 'noEvents')))),
  ];
}

async function run() {
  showHeader(el('a', { href: '/' }, t('goods')), el('a', { href: '', ariaCurrent: 'page' }, t('operator')));
  const status = el('div');
  const refund = action(async ({ target }) => notify(t((await api('POST', `payments/${target.order.value.trim()}/refund`)).status)));
  const outage = el('p.card.outage', { role: 'alert', hidden: true }, t('stale'));
  show(outage, status, el('form.card.inline', { onsubmit: refund }, field('order', 'input'), el('button.plain', t('refund'))));
  while (session()?.role === 'clerk') {
    try {
      status.replaceChildren(...statusView(await api('GET', 'operator/status')));
      outage.hidden = true;
    } catch {
      outage.hidden = false;
    }
    await sleep(1000);
  }
  if (session()) notify(t('clerks_only'));
  show(loginForm(run, { mayRegister: false }));
}

run();
