// Finds the problems of the cluster, and says what to do about each.
import { call, session } from './api.js';
import { cluster, linkBetween, nameOf, onCluster, poll, rehearsalState } from './cluster.js';
import { formatBytes, formatCount, number, t } from './text.js';
import { badge, button, confirmDanger, empty, fill, h, heading, icon, link, patch } from './ui.js';

const LAG_WARNING_ENTRIES = 5000;
const QUOTA_WARNING_SHARE = 0.8;

// A problem has a level (bad, warn or neutral), a title, its effect, the steps that solve it, and
// perhaps the page on which to take them.
function* raisedAlarms() {
  for (const alarm of cluster.alarms ?? []) {
    const name = alarm.memberID ? nameOf(alarm.memberID) : t('the cluster');
    yield alarm.alarm === 'NOSPACE' ? {
      level: 'bad', alarm, title: t('NOSPACE: {name} is out of space', { name }),
      effect: t('Writes that need space fail. Reads and deletes work.'),
      steps: [
        t('Delete keys that you do not need. `keelctl tree` shows the largest prefixes.'),
        t('Or enlarge the disk, or raise `quota-backend-bytes` with `keelctl settings`.'),
        t('Members clear this alarm when they have space. Clear it yourself only if it stays.'),
      ],
    } : {
      level: 'bad', alarm, title: t('CORRUPT: the members have different data'),
      effect: t('Writes fail until you find the members with the correct data and clear the alarm.'),
      steps: [
        t('Compare the members with `keelctl endpoint hashkv`, and save a snapshot of each.'),
        t('Replace the wrong members with `keelctl member replace`, or restore a backup.'),
        t('Then clear the alarm.'),
      ],
    };
  }
}

function* problemsOfMember(member) {
  const { name, report } = member;
  const fromLeader = linkBetween(cluster.leader, member);
  if (!member.hasStarted) {
    yield { level: 'warn', page: 'overview', title: t('A new member has not started'), effect: member.peerUrls.join(' '),
      steps: [t('Start it with the command shown under Details, or remove it.')] };
  } else if (!member.isUp) {
    yield { level: member.votes ? 'bad' : 'warn', title: t('{name} is unreachable', { name }),
      effect: t('The cluster works as long as more than half of its voters are up.'),
      steps: [
        t('Check its machine and its log, and start it again. It catches up by itself.'),
        t('If it runs, check the network and the firewall for `{url}`.', { url: member.peerUrls[0] }),
        t('If its disk is lost, use `keelctl member replace`.'),
      ] };
  } else if (fromLeader?.gets_snapshot || number(fromLeader?.lag) > LAG_WARNING_ENTRIES) {
    yield { level: 'warn', title: t('{name} is behind', { name }),
      effect: t('It is {count} log entries behind, so its clients have to wait.', { count: formatCount(fromLeader.lag) }),
      steps: [t('If it has just started, wait until it catches up. Otherwise check its disk sync time, its CPU and its network.')] };
  }
  if (!report) return;
  if (report.is_damaged) {
    yield { level: 'bad', title: t('The log of {name} is damaged', { name }),
      effect: t('It does not vote until the leader has repaired it.'),
      steps: [t('Keep the other members running, and check its disk.')] };
  }
  if (report.is_disk_low) {
    yield { level: 'bad', title: t('The disk of {name} is nearly full', { name }),
      effect: t('{size} free', { size: formatBytes(report.disk_available_bytes) }),
      steps: [t('Delete other files or enlarge the disk. Never delete anything in the data directory.')] };
  }
  if (number(member.history.samples.at(-1)?.data_bytes) > QUOTA_WARNING_SHARE * report.quota_bytes) {
    yield { level: 'warn', title: t('{name} is near its quota', { name }),
      effect: t('At the quota, Keel compacts the history. If that frees too little space, writes fail.'),
      steps: [t('Delete keys that you do not need. `keelctl tree` shows the largest prefixes.')] };
  }
  const steps = [t('Look for `event=archive_failed` in the log of {name}: it says what to change.', { name })];
  if (report.archive?.has_alarm) {
    yield { level: 'bad', page: 'backups', title: t('The archive is failing or behind'), steps,
      effect: t('The newest writes have no backup.') };
  } else if (report.archive?.is_unwritable) {
    yield { level: 'warn', title: t('{name} cannot write the archive', { name }),
      effect: t('Nothing is backed up while this member is the leader.'), steps };
  }
}

function* problemsOfRehearsals() {
  const state = rehearsalState(cluster.leader?.report);
  if (state === 'failed') {
    yield { level: 'bad', page: 'backups', title: t('The last restore rehearsal has failed'),
      effect: t('The archive may not restore the newest data.'),
      steps: [t('Save a snapshot now.'), t('Run `keelctl archive verify`, and look for `event=rehearsal_failed` in the logs.')] };
  } else if (state === 'overdue') {
    yield { level: 'warn', page: 'backups', title: t('A restore rehearsal is overdue'),
      effect: t('No recent test restore shows that the backups work.'),
      steps: [t('Look for `event=rehearsal_skipped` in the logs. A rehearsal needs disk space and memory for a copy of the data.')] };
  }
}

function* brokenLinks() {
  const up = cluster.members.filter((member) => member.report && member.hasStarted);
  for (const [at, a] of up.entries()) {
    for (const b of up.slice(at + 1)) {
      if (linkBetween(a, b)?.is_open || linkBetween(b, a)?.is_open) continue;
      yield { level: 'warn', title: t('{a} and {b} are not connected', { a: a.name, b: b.name }),
        effect: t('If one of them is the leader, it cannot replicate writes to the other.'),
        steps: [t('Check the network, the firewall and the certificates between them. Their logs say why.')] };
    }
  }
}

function* problemsOfCluster() {
  if (!cluster.leader) {
    yield { level: 'bad', title: t('No leader'), effect: t('Writes and up-to-date reads fail here. Other members may have a leader.'),
      steps: [
        t('Start the members that are down, and check the network between them.'),
        t('If a majority of the voters is permanently lost, run `keelctl restore --dry-run` on a surviving host.'),
      ] };
  }
  if (cluster.is_standby) {
    yield { level: 'neutral', title: t('This cluster is a standby'), effect: t('It copies another cluster and refuses writes.'),
      steps: [t('To make it take over, run `keelctl standby promote`.')] };
  }
  if (cluster.members.filter((member) => member.votes).length < 3) {
    yield { level: 'neutral', page: 'overview', title: t('There are fewer than three voters'),
      effect: t('The cluster stops if one of them fails.'),
      steps: [t('Add members until there are three.')] };
  }
}

export function* missingProtections() {
  const urls = [...cluster.members.flatMap((each) => [...each.clientUrls, ...each.peerUrls]), session.isKeelctl ? '' : location.origin];
  const plain = urls.find((url) => url.startsWith('http:'));
  if (plain) {
    yield { level: 'neutral', title: t('TLS is off'),
      effect: t('The traffic of {url}, including passwords, is not encrypted.', { url: plain }),
      steps: [t('Give all members certificates and https URLs, with `--cert-file` and `--peer-cert-file`.')] };
  }
  if (!cluster.auth_enabled) {
    yield { level: 'neutral', page: 'access', title: t('Logins are off'),
      effect: t('Everybody who can connect may read and change everything.'),
      steps: [t('Add the user root and one for each program, and then require a login.')] };
  }
  const report = (cluster.leader ?? cluster.self)?.report;
  if (report?.samples && !report.archive) {
    yield { level: 'neutral', page: 'backups', title: t('Backups are off'),
      effect: t('You can restore only the snapshots that you save yourself.'),
      steps: [t('Run `keelctl settings set archive s3://BUCKET/PREFIX`, or name a directory that all members share.')] };
  }
}

// Returns the worst problems first.
export function findProblems() {
  const ofMembers = cluster.members.flatMap((member) => [...problemsOfMember(member)]);
  const all = [...raisedAlarms(), ...problemsOfCluster(), ...problemsOfRehearsals(), ...ofMembers, ...brokenLinks()];
  all.push(...missingProtections());
  return ['bad', 'warn', 'neutral'].flatMap((level) => all.filter((problem) => problem.level === level));
}

async function clearAlarm(alarm) {
  const submit = () => call('maintenance/alarm', { action: 'DEACTIVATE', ...alarm });
  const text = t('Writes are accepted again. Remove the cause first.');
  if (await confirmDanger(t('Clear the alarm'), text, t('Clear the alarm'), submit)) await poll();
}

function drawProblem({ level, title, effect, steps, alarm, page }) {
  const withCode = (step) => step.split('`').map((part, at) => (at % 2 ? h('code', part) : part));
  return h(`section.card.problem.${level}`, { 'data-id': title },
    icon(level === 'neutral' ? 'info' : 'warning'),
    h('div', h('h2', title, badge({ bad: t('Critical'), warn: t('Warning'), neutral: t('Advice') }[level], level)), h('p', effect),
      h('h3', t('What to do')), h(steps.length > 1 ? 'ol' : 'ul', steps.map((step) => h('li', withCode(step))))),
    alarm && button(t('Clear the alarm'), () => clearAlarm(alarm), { disabled: !cluster.is_root }),
    page && h('a.button.plain', { href: link(page) }, t('Open')));
}

export function alarmsPage(root, _, signal) {
  const content = h('div.stack');
  fill(root, heading(t('Alarms'), t('Problems of the cluster, and what to do about them.')), content);
  onCluster(signal, () => {
    const problems = findProblems();
    const isHealthy = problems.every(({ level }) => level === 'neutral');
    const hint = t('All members are up and in sync. keelctl doctor runs further checks.');
    patch(content, isHealthy && h('section.card.healthy', empty('check', t('No alarms'), hint)), problems.map(drawProblem));
  });
}
