// Fills a cluster with the data of a small shop and takes pictures of the console. screenshots.py runs it.
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { ask, base64, finish, open, other, PHONE, prefixOf, problems, rest, url } from './driver.mjs';

const [folder, seconds, takesAll] = rest;
const KEY = 'keys?folder=config/checkout/&key=config/checkout/limits';
const RELEASE = 'releases?name=config/search/';
const EDIT = [KEY, 'Edit', { text: '{\n  "orders_per_minute": 6000,\n  "cart_items_max": 50,\n  "payment_timeout": "8s"\n}' }];
const USERS = { root: 'root', deploy: 'config', oncall: 'config', checkout: 'shop' };
const ROLES = { config: { 'config/': 'READWRITE', '__keel/': 'READWRITE', 'services/': 'READ' }, shop: { 'carts/': 'READWRITE', 'orders/': 'READWRITE', 'config/': 'READ' } };
const names = (start, count) => Array.from({ length: count }, (_, at) => start + String(at).padStart(5, '0'));

for (const [name, permissions] of Object.entries(ROLES)) await other.addRole(name, permissions);
for (const [name, role] of Object.entries(USERS)) await other.addUser(name, role);
await other.call('history/keep', { prefix: base64('config/'), for_ms: 365 * 86_400_000 });
await other.putAll([...names('carts/', 12000), ...names('orders/', 3481)], () => '{"items":["teapot"],"total_cents":3200}');
for (const [at, service] of ['checkout', 'checkout', 'checkout', 'checkout', 'payment', 'search', 'search'].entries()) {
  const { ID } = await other.call('lease/grant', { TTL: 900 + 30 * at });
  const instance = { Op: 0, Addr: `10.0.1.${11 + at}:8080`, Metadata: null, Weight: [4, 4, 2, 0][at % 4], Labels: { zone: 'ab'[at % 2], tier: 'web' } };
  await other.put(`services/${service}/${instance.Addr}`, JSON.stringify(instance), ID);
}
await other.call('auth/enable');
await other.logIn('deploy', 'deploy');
const settings = { currency: 'EUR', 'feature-flags': '{"gift_wrap":true}', 'payment-url': 'https://pay.example', 'retry.yaml': 'attempts: 3\n', 'tax/de': '19', 'tax/fr': '20' };
for (const [name, value] of Object.entries(settings)) await other.put(`config/checkout/${name}`, value);
const limits = { orders_per_minute: 600, cart_items_max: 50, payment_timeout: '8s' };
await other.put('config/checkout/limits', JSON.stringify(limits));
await other.logIn('oncall', 'oncall');
await ask('keelctl', 'oncall', 'put', 'config/checkout/limits', JSON.stringify({ ...limits, orders_per_minute: 6 }), '-m', 'Slow down while the payment provider fails');

// A release at 10%, which one of its instances rejects.
await other.putAll(['config/search/index/host', 'config/search/timeout_ms'], (key) => (key.endsWith('host') ? 'index-1.example' : '500'));
await ask('write', 'search.json', JSON.stringify({ 'index/host': 'index-2.example', timeout_ms: 200 }));
await ask('keelctl', 'oncall', 'rollout', 'start', '-f', 'search.json', '--prefix', 'config/search/', '--percent', '10', '-m', 'Move to the new index');
await other.put('config/payment/retry.yaml', '# Calls of the provider\nattempts: 3\nbackoff:\n  first: 100ms\n  jitter: true\n');
const { version, base } = JSON.parse(await other.get('__keel/releases/config/search/'));
let rejections = 0;
await other.putAll(names('__keel/instances/config/search/@', 120), (key) => {
  const at = Number(key.slice(-5));
  const report = { prefix: 'config/search/', instance: `search-${at}`, labels: { zone: 'ab'[at % 2] }, version: base };
  if (createHash('sha256').update(`config/search/\0${report.instance}`).digest().readBigUInt64BE() % 100n >= 10) return JSON.stringify(report);
  return JSON.stringify({ ...report, ...(rejections++ > 0 ? { version } : { rejected: { version, reason: 'index/host: no route from zone b' } }) });
});
await ask('load');
await other.logIn('root', 'root');
// The charts need time, and a watcher.
fetch(`${url}/v3/watch`, { method: 'POST', headers: { authorization: other.token }, body: JSON.stringify({ create_request: prefixOf('carts/') }) })
  .then((response) => response.body.pipeTo(new WritableStream())).catch(() => {});
await sleep(1000 * seconds);

async function take(options, pictures) {
  const page = await open('', options);
  if (takesAll) await page.dialog.waitFor().then(() => page.screenshot({ path: `${folder}/${Object.keys(pictures)[0]}-login.png` }));
  await page.logIn('root', 'root');
  await page.locator('main').waitFor();
  const CHINESE = options.locale && (await page.evaluate(async () => (await import('/console/chinese.js')).CHINESE));
  for (const [name, [route, ...buttons]] of Object.entries(pictures)) {
    await page.go(route);
    await sleep(500);
    for (const step of buttons) await (step.text ? page.edit(step.text) : page.click(CHINESE?.[step] ?? step));
    await sleep(buttons.length > 1 ? 1500 : 700);
    await page.screenshot({ path: `${folder}/${name}.png`, fullPage: Boolean(takesAll) && buttons.length === 0 });
    await page.evaluate(() => document.querySelector('dialog')?.close());
  }
  await page.close();
}

if (takesAll) {
  await ask('stall');
  const routes = ['overview', 'keys', 'services', 'watch', 'leases', 'access', 'alarms', 'backups', 'slow'];
  const [FOLDER, PAYMENT] = ['keys?folder=config/', 'releases?name=config/payment/'];
  const all = {
    ...Object.fromEntries(routes.map((route) => [route, [route]])), key: [KEY], folder: [FOLDER], release: [RELEASE],
    edit: EDIT, undo: [KEY, 'Undo'], delete: [FOLDER, 'Delete the folder'], keep: [FOLDER, 'Keep the history'],
    start: [PAYMENT, 'Start a release'], widen: [RELEASE, 'Widen'], promote: [RELEASE, 'Promote'],
    abort: [RELEASE, 'Abort'], add: ['overview', 'Add a member'], member: ['overview', 'Details'],
  };
  const chinese = { locale: 'zh-CN', colorScheme: 'dark' };
  for (const [look, options] of Object.entries({ wide: {}, 'wide-zh': chinese, phone: PHONE, 'phone-zh': { ...PHONE, ...chinese } })) {
    await take(options, Object.fromEntries(Object.entries(all).map(([name, steps]) => [`${look}-${name}`, steps])));
  }
  await other.call('cluster/member/add', { peerURLs: ['http://127.0.0.1:9'] });
  await ask('kill');
  await take({ locale: 'zh-CN', colorScheme: 'dark', viewport: { width: 1000, height: 760 } }, { broken: ['overview'], alarms: ['alarms'] });
} else {
  await take({ viewport: { width: 1280, height: 900 } }, { overview: ['overview'] });
  await take({ viewport: { width: 1280, height: 920 } }, { release: [RELEASE] });
  await take({ viewport: { width: 1280, height: 760 }, colorScheme: 'dark' }, { key: [KEY] });
  await take({ viewport: { width: 1280, height: 900 }, locale: 'zh-CN', colorScheme: 'dark' }, { 'overview-zh': ['overview'], 'release-zh': [RELEASE] });
}
console.log(problems.join('\n'));
await finish(problems.length);
