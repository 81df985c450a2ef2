// The first page: the main figures, a map and a list of the members, and the charts.
import { findProblems, missingProtections } from './alarms.js';
import { call } from './api.js';
import { charts } from './charts.js';
import { cluster, linkBetween, onCluster, poll } from './cluster.js';
import { formatBytes, formatCount, formatId, formatMicros, formatSeconds, number, quoteForShell, t } from './text.js';
import {
  badge, button, card, checkbox, closeDialogs, command, confirmDanger, dialog, facts, field, fill, h, heading, input, link, meter,
  note, patch, table, tile, toast,
} from './ui.js';

export function overviewPage(root, _, signal) {
  const live = h('div.stack');
  const add = button(t('Add a member'), addMember, { kind: 'primary', symbol: 'plus', disabled: !cluster.is_root });
  if (add.disabled) add.title = t('This needs the role root.');
  fill(root, heading(t('Overview'), t('Cluster {id}', { id: formatId(cluster.header.cluster_id) }), add), live, charts(signal));
  onCluster(signal, () => patch(live, tiles(), protections(), card(t('Members'), null, h('div.members', memberMap(), memberTable()))));
}

function tiles() {
  const voters = cluster.members.filter((member) => member.votes);
  const [problem] = findProblems().filter(({ level }) => level !== 'neutral');
  const words = { bad: t('Needs action'), warn: t('Needs attention') };
  const health = h(`a.health.${problem?.level ?? 'good'}`, { href: link('alarms') }, words[problem?.level] ?? t('Healthy'));
  const up = t('{up} of {all} voters are up', { up: voters.filter((member) => member.isUp).length, all: voters.length });
  const size = formatBytes(cluster.self?.history.samples.at(-1)?.data_bytes);
  const oldest = Math.max(1, number(cluster.compact_revision));
  const former = cluster.leader && cluster.formerLeader ? ` · ${t('previously {name}', { name: cluster.formerLeader.name })}` : '';
  return h('div.tiles',
    tile(t('State'), health, problem?.title ?? up),
    tile(t('Leader'), cluster.leader?.name ?? t('none'), t('term {term}', { term: formatCount(cluster.header.raft_term) }) + former),
    tile(t('Keys'), formatCount(cluster.keys), t('{size} with history', { size })),
    tile(t('Revision'), formatCount(cluster.header.revision), t('history from revision {revision}', { revision: formatCount(oldest) })));
}

function protections() {
  const toNote = ({ title, effect }) => note('warn', h('a', { href: link('alarms') }, title), h('small', effect));
  return h('div.protections', [...missingProtections()].map(toNote));
}

function roleOf(member) {
  if (!member.hasStarted) return { text: t('Not started'), level: 'warn' };
  if (!member.isUp) return { text: t('Unreachable'), level: 'bad' };
  if (member === cluster.leader) return { text: t('Leader'), level: 'accent', status: 'good' };
  if (member.report && !member.report.leader) return { text: t('No leader'), level: 'warn' };
  if (member.isLearner) return { text: t('Learner'), level: 'neutral', status: 'good' };
  return member.votes ? { text: t('Follower'), level: 'neutral', status: 'good' } : { text: t('Catching up'), level: 'warn' };
}

const diskShare = ({ report }) => (report?.disk_bytes ? 1 - number(report.disk_available_bytes) / report.disk_bytes : 0);

// ---- the map ----

function placeMembers() {
  const count = cluster.members.length;
  return cluster.members.map((member, at) => {
    const angle = 2 * Math.PI * (at / count) - (count === 2 ? Math.PI : Math.PI / 2);
    const radius = count === 1 ? 0 : 1;
    // A triangle is not as tall as its circle, so it is stretched to the same height.
    const height = count === 3 ? 4 / 3 * Math.sin(angle) + 1 / 3 : Math.sin(angle);
    return { member, x: 180 + radius * 128 * Math.cos(angle), y: 140 + radius * 76 * height };
  });
}

function mapLink(a, b) {
  const known = [linkBetween(a.member, b.member), linkBetween(b.member, a.member)].filter(Boolean);
  // Only its ends know whether a link works: a member that this one cannot reach may still talk to the others.
  const isKnown = known.length > 0 && a.member.hasStarted && b.member.hasStarted;
  const [from, to] = b.member === cluster.leader ? [b, a] : [a, b];
  const replicates = from.member === cluster.leader;
  const state = !isKnown ? 'unknown' : known.some((each) => !each.is_open) ? 'broken' : replicates ? 'replicates' : 'open';
  const roundTripUs = Math.max(...known.map((each) => number(each.round_trip_us)));
  const hasLabel = roundTripUs > 0 && (state === 'replicates' || (state === 'open' && cluster.members.length <= 3));
  const [x, y] = [(a.x + b.x) / 2, (a.y + b.y) / 2];
  const ends = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
  return {
    line: h(`g.link.${state}`, h('line', ends), state === 'replicates' && h('line.flow', ends)),
    label: hasLabel && h('g.delay', h('rect', { x: x - 27, y: y - 9, width: 54, height: 18, rx: 9 }),
      h('text', { x, y: y + 3.5 }, formatMicros(Math.max(10, Math.round(roundTripUs / 10) * 10)))),
  };
}

function mapMember({ member, x, y }) {
  const role = roleOf(member);
  const lag = number(linkBetween(cluster.leader, member)?.lag);
  const name = member.hasStarted ? member.name : '?';
  const caption = member.isUp && lag > 0 ? `${role.text} · −${formatCount(lag)}` : role.text;
  return h(`g.node.${role.level}`, { transform: `translate(${x} ${y})` },
    h('circle.track', { r: 29 }),
    h('circle.disk', { r: 29, pathLength: 1, 'stroke-dasharray': `${diskShare(member)} 1`, transform: 'rotate(-90)' }),
    h('circle.body', { r: 23.5 }),
    h('text.name', { y: 4.5 }, name.length > 6 ? `…${name.slice(-5)}` : name),
    h('text.role', { y: y < 130 ? -39 : 47 }, caption));
}

function memberMap() {
  const places = placeMembers();
  const links = places.flatMap((a, at) => places.slice(at + 1).map((b) => mapLink(a, b)));
  return h('figure.map',
    h('svg', { viewBox: '0 0 360 280', role: 'img', 'aria-label': t('Map of the members') },
      links.map(({ line }) => line), links.map(({ label }) => label), places.map(mapMember)),
    h('figcaption', t('This is the view from {name}.', { name: cluster.self?.name }), ' ',
      t('Each ring shows disk usage. Each line shows the round-trip time, and turns red if the link is down.')));
}

// ---- the list ----

function lagOf(member) {
  const fromLeader = linkBetween(cluster.leader, member);
  if (!fromLeader || !(member.isUp || fromLeader.lag)) return '–';
  if (fromLeader.gets_snapshot) return t('needs a snapshot');
  return fromLeader.lag ? t('{count} behind', { count: formatCount(fromLeader.lag) }) : t('in sync');
}

function memberTable() {
  const toRow = (member) => {
    const { report } = member;
    const role = roleOf(member);
    const links = report?.links ?? [];
    const disk = report?.disk_bytes && [
      meter(diskShare(member), report.is_disk_low ? 'bad' : 'accent'),
      h('small', t('{size} free', { size: formatBytes(report.disk_available_bytes) })),
    ];
    return {
      id: member.id,
      cells: [
        [h(`strong.dot.${role.status ?? role.level}`, member.name), h('small.mono', member.clientUrls[0]?.replace(/^\w+:\/\//, ''))],
        badge(role.text, role.level),
        lagOf(member),
        links.length > 0 ? `${links.filter((each) => each.is_open).length} / ${links.length}` : '–',
        disk || '–',
        button(t('Details'), () => showMember(member), { kind: 'quiet' }),
      ],
    };
  };
  return table([`${t('Member')} / ${t('Client URL')}`, t('Role'), t('Lag'), t('Links'), t('Disk'), ''], cluster.members.map(toRow));
}

function showMember(member) {
  const { report } = member;
  const actions = cluster.is_root && [
    !member.hasStarted && button(t('Show the start command'), () => showStartCommand(member.peerUrls, suggestName())),
    member.isLearner &&
      button(t('Promote to voter'), () => changeMember(member, t('Promote to voter'), 'cluster/member/promote', { ID: member.id })),
    // Only the leader can hand over its role.
    cluster.leader?.isSelf && !member.isSelf && member.votes &&
      button(t('Make leader'), () => changeMember(member, t('Make leader'), 'maintenance/transfer-leadership', { targetID: member.id })),
    button(t('Remove'), () => removeMember(member), { kind: 'caution' }),
  ];
  const content = [
    member.error && member.hasStarted && note('bad', member.error),
    member.isUp && !report && note('neutral', t('This member runs an older version, which sends no details.')),
    facts(
      [t('ID'), h('span.mono', formatId(member.id))],
      [t('Peer URL'), h('span.mono', member.peerUrls.join(' '))],
      member.consoleUrl && [t('Console'), h('a.mono', { href: member.consoleUrl }, member.consoleUrl)],
      ...(report ? [
        [t('Version'), report.version],
        [t('Uptime'), formatSeconds((number(member.history.samples.at(-1)?.time_ms) - number(report.started_ms)) / 1000)],
        [t('Applied index'), formatCount(report.applied_index)],
        [t('Quota'), report.quota_bytes ? formatBytes(report.quota_bytes) : t('none')],
      ] : [])),
    h('div.actions', actions),
  ];
  return dialog({ title: member.name, content });
}

// ---- changes ----

async function changeMember(member, action, path, request) {
  closeDialogs();
  const content = h('p', t('This changes the role of {name}.', { name: member.name }));
  if (await dialog({ title: action, content, action, submit: () => call(path, request) })) await poll();
}

async function removeMember(member) {
  closeDialogs();
  const text = t('The member stops, and can never join again with its data directory.');
  const submit = () => call('cluster/member/remove', { ID: member.id });
  if (!(await confirmDanger(t('Remove {name}?', { name: member.name }), text, t('Remove'), submit))) return;
  toast(t('Removed {name}.', { name: member.name }));
  await poll();
}

function suggestName() {
  const stem = cluster.members[0].name.replace(/\d+$/, '');
  for (let count = cluster.members.filter((member) => member.hasStarted).length + 1; ; count += 1) {
    if (!cluster.members.some((member) => member.name === stem + count)) return stem + count;
  }
}

async function addMember() {
  const join = [h('p', t('Run this on a member. It prints the command for the new host.')), command('keelctl token create')];
  if (cluster.has_own_ca) return void dialog({ title: t('Add a member'), content: join });
  const scheme = cluster.self?.peerUrls[0].split(':')[0] ?? 'https';
  const content = [
    h('p', t('Add the member here, and then start it. It votes only after it has caught up.')),
    field(t('Name'), input({ name: 'name', value: suggestName(), required: true, pattern: '[^\\s,=]+' })),
    field(t('Peer URL'), input({ name: 'url', required: true, placeholder: `${scheme}://10.0.0.4:2380`, autofocus: true }),
      t('The other members reach it at this address.')),
    checkbox(t('Keep it a learner, which does not vote'), { name: 'learner' }),
  ];
  let added;
  const submit = async ({ name, url, learner }) => {
    if (cluster.members.some((member) => member.name === name)) throw new Error(t('This name already exists.'));
    added = { name, ...(await call('cluster/member/add', { peerURLs: [url.trim()], isLearner: Boolean(learner) })).member };
  };
  if (!(await dialog({ title: t('Add a member'), content, action: t('Add'), submit }))) return;
  showStartCommand(added.peerURLs, added.name);
  await poll();
}

function showStartCommand(peerUrls, name) {
  closeDialogs();
  if (cluster.has_own_ca) return addMember();
  const all = [...cluster.members.filter((member) => member.hasStarted), { name, peerUrls }];
  const shown = h('div');
  const draw = (clientUrl) => {
    const flags = {
      name,
      'data-dir': `${name}.keel`,
      'listen-client-urls': clientUrl,
      'advertise-client-urls': clientUrl,
      'listen-peer-urls': peerUrls.join(),
      'initial-advertise-peer-urls': peerUrls.join(),
      'initial-cluster': all.flatMap((member) => member.peerUrls.map((url) => `${member.name}=${url}`)).join(),
      'initial-cluster-token': cluster.cluster_token ?? '',
      'initial-cluster-state': 'existing',
    };
    fill(shown, command(['keeld', ...Object.entries(flags).map(([flag, value]) => `--${flag}=${quoteForShell(value)}`)].join(' \\\n  ')));
  };
  const clientUrl = input({ value: peerUrls[0].replace(/\d+$/, (port) => port - 1), oninput: (event) => draw(event.target.value) });
  draw(clientUrl.value);
  const hint = t('Run this on its machine. Add the flags that the other members have, such as those for TLS and the archive.');
  return dialog({ title: t('Start {name}', { name }), content: [h('p', hint), field(t('Client URL'), clientUrl), shown], style: 'wide' });
}
