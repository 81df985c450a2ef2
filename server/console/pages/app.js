// Starts the console: the login, the navigation and the current page.
//
// A page is a function (root, parameters, signal) that fills `root` and stops when `signal` aborts.
// It may return a function, which then gets the new parameters when only they change.
import { accessPage } from './access.js';
import { alarmsPage, findProblems } from './alarms.js';
import { logIn, logOut, session } from './api.js';
import { backupsPage } from './backups.js';
import { cluster, onCluster, poll, pollForever } from './cluster.js';
import { keysPage } from './keys.js';
import { leasesPage } from './leases.js';
import { overviewPage } from './overview.js';
import { releasesPage } from './releases.js';
import { servicesPage } from './services.js';
import { slowPage } from './slow.js';
import { tablesPage } from './tables.js';
import { language, t } from './text.js';
import { badge, button, closeDialogs, dialog, field, fill, h, icon, input, link, note, patch, renewable, sleep, toasts } from './ui.js';
import { watchPage } from './watch.js';

const PAGES = [
  { name: 'overview', title: t('Overview'), symbol: 'overview', open: overviewPage },
  { name: 'keys', title: t('Keys'), symbol: 'key', open: keysPage },
  { name: 'tables', title: t('Tables and queues'), symbol: 'table', open: tablesPage },
  { name: 'releases', title: t('Releases'), symbol: 'release', open: releasesPage },
  { name: 'services', title: t('Services'), symbol: 'service', open: servicesPage },
  { name: 'watch', title: t('Watch'), symbol: 'watch', open: watchPage },
  { name: 'leases', title: t('Leases'), symbol: 'lease', open: leasesPage },
  { name: 'access', title: t('Users and roles'), symbol: 'user', open: accessPage },
  { name: 'alarms', title: t('Alarms'), symbol: 'alarm', open: alarmsPage },
  { name: 'backups', title: t('Backups'), symbol: 'archive', open: backupsPage },
  { name: 'slow', title: t('Slow requests'), symbol: 'clock', open: slowPage },
];

const forever = new AbortController().signal;
const nextPageSignal = renewable(forever);
const sidebar = h('aside');
const banner = h('div.banner', { role: 'alert' });
const main = h('main');
let current = {};

const logo = () => h('img.logo', { src: new URL('icon.svg', import.meta.url).href, alt: '' });

function switchTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const theme = (document.documentElement.dataset.theme ?? system) === 'dark' ? 'light' : 'dark';
  document.documentElement.dataset.theme = theme;
  localStorage.setItem('keel-theme', theme);
}

function switchLanguage() {
  localStorage.setItem('keel-language', language === 'en' ? 'zh-CN' : 'en');
  location.reload();
}

const settings = () => [
  button(language === 'en' ? '中文' : 'English', switchLanguage, { kind: 'quiet' }),
  button(t('Switch between dark and light'), switchTheme, { kind: 'quiet', symbol: 'theme', hidesLabel: true }),
];

// The page behind the form stays as it is, so an expired login loses no edits.
async function askForLogin() {
  const previousUser = session.user;
  const content = [
    logo(),
    h('p', previousUser ? t('Your login has expired.') : location.host),
    field(t('User name'), input({ name: 'name', value: previousUser, required: true, autocomplete: 'username' })),
    field(t('Password'), input({ name: 'password', type: 'password', required: true, autocomplete: 'current-password' })),
    h('div.settings', settings()),
  ];
  const submit = ({ name, password }) => logIn(name, password);
  const hasLoggedIn = await dialog({ title: t('Log in to Keel'), content, action: t('Log in'), submit, style: 'login' });
  if (hasLoggedIn && previousUser && session.user !== previousUser) {
    // Requests of the previous user must not be repeated as the new one.
    location.reload();
    await new Promise(() => {});
  }
}

function drawSidebar() {
  const problems = findProblems().filter(({ level }) => level !== 'neutral');
  const toLink = (page) =>
    h('a', { href: link(page.name), 'aria-current': page === current.page && 'page' }, icon(page.symbol), page.title,
      page.name === 'alarms' && problems.length > 0 && badge(problems.length, problems[0].level));
  const user = cluster.auth_enabled && [
    h('span.user', icon('user'), h('span', session.user)),
    !session.isKeelctl && button(t('Log out'), logOut, { kind: 'quiet', symbol: 'exit', hidesLabel: true }),
  ];
  patch(sidebar,
    h('div.brand', logo(), h('strong', 'Keel'), h('span', { title: t('The member that serves this page') }, cluster.self?.name)),
    h('nav', { 'aria-label': t('Pages') }, PAGES.map(toLink)),
    h('div.settings', user, settings()));
}

function drawBanner() {
  const others = cluster.members.filter((member) => !member.isSelf && member.consoleUrl);
  const links = others.length > 0 && [' ', t('Other consoles:'), others.map((each) => [' ', h('a', { href: each.consoleUrl }, each.name)])];
  const stale = cluster.header && t('This page is out of date, and is trying to reconnect.');
  if (cluster.error) patch(banner, note('bad', cluster.error.message, ' ', stale, links));
  else patch(banner, !cluster.leader && note('bad', t('This member has no leader. Writes fail, and keys may be out of date.'), links));
  main.classList.toggle('stale', cluster.error !== null);
}

function route() {
  const [, name, query] = location.hash.match(/^(?:#\/)?([^?]*)\??(.*)$/);
  const page = PAGES.find((each) => each.name === name) ?? PAGES[0];
  const parameters = Object.fromEntries(new URLSearchParams(query));
  closeDialogs();
  if (page === current.page && current.update) return current.update(parameters);
  const root = h(`div.page.${page.name}`);
  const hadPage = Boolean(current.page);
  fill(main, root);
  current = { page, update: page.open(root, parameters, nextPageSignal()) };
  document.title = `${page.title} · Keel`;
  drawSidebar();
  sidebar.querySelector('[aria-current]').scrollIntoView({ block: 'nearest', inline: 'center' });
  scrollTo(0, 0);
  if (hadPage) focusHeading();
}

const focusHeading = () => main.querySelector('h1').focus({ preventScroll: true });

function onKeyDown(event) {
  if (event.key !== '/' || event.ctrlKey || event.metaKey || event.target.closest('input, textarea, select, dialog')) return;
  event.preventDefault();
  if (current.page.name !== 'keys') {
    history.pushState(null, '', link('keys'));
    route();
  }
  main.querySelector('[type=search]').focus();
}

let login = null;
session.askForLogin = () => (login ??= askForLogin().finally(() => (login = null)));
document.documentElement.lang = language;
if (localStorage.getItem('keel-theme')) document.documentElement.dataset.theme = localStorage.getItem('keel-theme');
document.body.append(banner);

for (await poll(); !cluster.header; await poll()) {
  drawBanner();
  await sleep(1000);
}
document.body.append(button(t('Skip to the content'), focusHeading, { kind: 'skip' }), sidebar, h('div.column', banner, main), toasts);
addEventListener('hashchange', route);
addEventListener('keydown', onKeyDown);
route();
onCluster(forever, drawSidebar);
onCluster(forever, drawBanner);
pollForever();
