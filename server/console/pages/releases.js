// Shows for a prefix its release, and which instances run or reject which version.
import { follow, instanceTable, labelChips, listPage } from './live.js';
import { listPrefixes, mayTake, readState } from './rollout.js';
import { askToAbort, askToPromote, askToStart, askToWiden, configDiff } from './steps.js';
import { escapeBytes, formatCount, printable, t } from './text.js';
import { badge, button, card, empty, facts, fill, h, heading, link, meter, note, patch, table } from './ui.js';

const GROUPS_SHOWN_MAX = 10;
const NAMES_SHOWN_MAX = 3;
const OBJECTION_POLL_MS = 5000;

const andMore = (count) => count > 0 && h('small', t('and {count} more', { count: formatCount(count) }));
const versionText = (version) => h('span.mono', printable(version, 16) || '–');

function versionTag({ config }, version, { restart, isUnhealthy } = {}) {
  const kind = version === config?.release?.version ? badge(t('Candidate'), 'accent')
    : version === config?.version ? badge(t('Promoted'), 'good') : config && version && badge(t('Other'), 'warn');
  return h('div.chips', versionText(version), kind,
    restart && badge(t('Needs a restart'), 'warn'), isUnhealthy && badge(t('Unhealthy'), 'bad'));
}

// A table with a row for each of the largest groups of reports.
function groupTable(columns, reports, groupOf, toCells, rank = () => 0) {
  const groups = [...Map.groupBy(reports, groupOf).values()].sort((a, b) => rank(b[0]) - rank(a[0]) || b.length - a.length);
  return [
    table(columns, groups.slice(0, GROUPS_SHOWN_MAX).map((group) => ({ cells: toCells(group[0], group) }))),
    groups.length > GROUPS_SHOWN_MAX && h('footer', andMore(groups.length - GROUPS_SHOWN_MAX)),
  ];
}

function summaryCard(state, act) {
  const { prefix, config, reports } = state;
  const toCells = (report, group) =>
    [versionTag(state, report.version, report), formatCount(group.length), meter(group.length / reports.length)];
  return h('section.card.key.summary',
    h('header', h('h2.mono', escapeBytes(prefix)), h('div.actions',
      h('a.button.quiet', { href: link('keys', { folder: escapeBytes(prefix) }) }, t('Keys and history')),
      act('start', t('Start a release'), askToStart, { isBlocked: config?.release }))),
    state.isPartial &&
      note('neutral', t('This page may be incomplete, because you cannot read some keys, the release, or the instance reports.')),
    facts(
      [t('Promoted version'), versionText(config?.keys ? config.version : '')],
      [t('Keys'), config ? formatCount(config.keys) : '–'],
      [t('Instances'), reports ? formatCount(reports.length) : '–']),
    reports?.length > 0 && groupTable([t('Running version'), t('Instances'), t('Share')], reports,
      ({ version, restart, isUnhealthy }) => `${Boolean(restart)} ${isUnhealthy} ${version}`, toCells,
      ({ version }) => Number([config?.version, config?.release?.version].includes(version))));
}

function rejectionsCard(state) {
  const rejecting = state.reports?.filter(({ rejected }) => rejected) ?? [];
  const toCells = ({ rejected, reason }, group) => [
    versionTag(state, rejected),
    h('span.reason', printable(reason, 1000)),
    [group.slice(0, NAMES_SHOWN_MAX).map(({ name }) => h('div.mono', printable(name, 80))), andMore(group.length - NAMES_SHOWN_MAX)],
  ];
  return rejecting.length > 0 && h('div.rejections', card(t('Rejections'), badge(formatCount(rejecting.length), 'bad'),
    groupTable([t('Version'), t('Reason'), t('Instances')], rejecting, ({ rejected, reason }) => `${rejected} ${reason}`, toCells,
      ({ rejected }) => Number(rejected === state.config?.release?.version))));
}

function releaseCard({ release, objections }, act, showChanges) {
  const { problem: obstacle, adoption, targets = [] } = release;
  const actions = [
    act('abort', t('Abort'), askToAbort, { kind: 'caution' }),
    act('widen', t('Widen'), askToWiden, { isBlocked: obstacle }),
    act('promote', t('Promote'), askToPromote, { kind: 'primary', isBlocked: obstacle }),
  ];
  const drawTarget = ({ percent = 0, labels = [] }) =>
    h('div.chips', `${percent}%`, labelChips(new Map(labels.map(({ name = '', value = '' }) => [name, value]))));
  return h('div.release', card(t('Release in progress'), actions, h('div.body',
    obstacle && note('bad', obstacle),
    objections.map(({ kind, text }) => note(['REJECTED', 'UNHEALTHY'].includes(kind) ? 'bad' : 'neutral', text)),
    facts(
      [t('Candidate'), versionText(release.version ?? '')],
      [t('Targets'), [targets.slice(-GROUPS_SHOWN_MAX).map(drawTarget), andMore(targets.length - GROUPS_SHOWN_MAX)]],
      adoption && [t('Chosen instances on the candidate'),
        t('{left} of {all}', { left: formatCount(adoption.running), all: formatCount(adoption.chosen) })],
      release.releaser && [t('Started by'), printable(release.releaser)],
      release.note && [t('Note'), printable(release.note, 1024)]),
    showChanges(release.changes))));
}

function showPrefix(parent, prefix, signal) {
  if (!prefix.endsWith('/')) return fill(parent, h('section.card', empty('release', t('A prefix must end with a slash'))));
  const [problem, cards] = [h('div.stack'), h('div.stack')];
  const list = instanceTable([t('Name'), t('Running version'), t('Labels')]);
  const act = (step, label, ask, { kind, isBlocked } = {}) => {
    // The button works again as soon as its dialog has closed.
    const run = () => ask(prefix).finally(() => void reload());
    const element = button(label, run, { kind, disabled: Boolean(isBlocked) || !mayTake(step, prefix) });
    if (!mayTake(step, prefix)) element.title = t('Your roles do not allow this. Ask an administrator for the permission.');
    return element;
  };
  let changesShown;
  let timer;
  const draw = (state, shown = changesShown) => {
    changesShown = shown;
    const { config } = state;
    const showChanges = (changes) => configDiff(changes, (more) => draw(state, more), shown);
    // An instance that has restarted counts after some time, although no key changes.
    clearTimeout(timer);
    if (config?.objections.some((each) => each.is_temporary)) timer = setTimeout(() => signal.aborted || reload(), OBJECTION_POLL_MS);
    // Each card keeps its element, so that a focused button does not turn into another one.
    const all = [summaryCard(state, act), rejectionsCard(state), config?.release && releaseCard(config, act, showChanges)];
    patch(cards, all.map((each) => each || h('div', { hidden: true })));
    list.show(state.reports ?? [], ({ name, version, rejected, restart, isUnhealthy, labels }) => [
      h('span.mono', printable(name)),
      [versionTag(state, version, { restart, isUnhealthy }), restart && h('small.reason', printable(restart, 1000)),
        rejected && h('small.reason', t('It has rejected {version}.', { version: printable(rejected, 16) }))],
      labelChips(labels),
    ]);
  };
  fill(parent, problem, cards, list.element);
  const reload = follow(problem, (known) => readState(prefix, known, signal), draw, signal);
}

const toItem = ([name, hasRelease]) => ({ name, extra: hasRelease && badge(t('Candidate'), 'accent') });

export const releasesPage = (root, parameters, signal) => listPage(root, parameters, signal, {
  page: 'releases',
  symbol: 'release',
  header: heading(t('Releases'), t('See who runs which version of a config, and release a change in stages.')),
  searchLabel: t('Find or type a prefix'),
  nothing: [t('No releases or instances'), t('Type a prefix, such as config/shop/, to release a change to it.')],
  offer: (text) => ({ name: text.replace(/\/?$/, '/'), extra: h('small', t('Open')) }),
  list: async () => [...(await listPrefixes(signal))].map(toItem),
  open: showPrefix,
});
