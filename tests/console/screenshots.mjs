// Fills a cluster with the data of a small shop and takes pictures of the console. screenshots.py runs it.
import { setTimeout as sleep } from 'node:timers/promises';
import { ask, base64, finish, open, other, PHONE, problems, rest, url } from './driver.mjs';

const [folder, seconds, takesAll] = rest;
const KEY = 'keys?folder=config/checkout/&key=config/checkout/limits';
const USERS = { root: 'root', deploy: 'config', oncall: 'config', checkout: 'shop' };
const ROLES = { config: { 'config/': 'READWRITE', 'services/': 'READ' }, shop: { 'carts/': 'READWRITE', 'orders/': 'READWRITE', 'config/': 'READ' } };
const prefix = (key) => ({ key: base64(key), range_end: base64(key.replace(/\/$/, '0')) });
const names = (start, count) => Array.from({ length: count }, (_, at) => start + String(at).padStart(5, '0'));

for (const [name, permissions] of Object.entries(ROLES)) {
  await other.call('auth/role/add', { name });
  for (const [key, permType] of Object.entries(permissions)) await other.call('auth/role/grant', { name, perm: { permType, ...prefix(key) } });
}
for (const [name, role] of Object.entries(USERS)) {
  await other.call('auth/user/add', { name, password: name });
  await other.call('auth/user/grant', { user: name, role });
}
await other.putAll([...names('carts/', 12000), ...names('orders/', 3481)], () => '{"items":["teapot"],"total_cents":3200}');
for (const [at, service] of ['checkout', 'checkout', 'payment', 'search'].entries()) {
  const { ID } = await other.call('lease/grant', { TTL: 90 + 30 * at });
  await other.put(`services/${service}/10.0.1.${11 + at}:8080`, '{"zone":"a"}', ID);
}
await other.call('auth/enable');
await other.logIn('deploy', 'deploy');
const settings = { currency: 'EUR', 'feature-flags': '{"gift_wrap":true}', 'payment-url': 'https://pay.example', 'retry.yaml': 'attempts: 3\n', 'tax/de': '19', 'tax/fr': '20' };
for (const [name, value] of Object.entries(settings)) await other.put(`config/checkout/${name}`, value);
const limits = { orders_per_minute: 600, cart_items_max: 50, payment_timeout: '8s' };
await other.put('config/checkout/limits', JSON.stringify(limits));
await other.logIn('oncall', 'oncall');
await other.put('config/checkout/limits', JSON.stringify({ ...limits, orders_per_minute: 6 }));
await ask('load');
await other.logIn('root', 'root');
// The charts need time, and a watcher.
fetch(`${url}/v3/watch`, { method: 'POST', headers: { authorization: other.token }, body: JSON.stringify({ create_request: prefix('carts/') }) })
  .then((response) => response.body.pipeTo(new WritableStream())).catch(() => {});
await sleep(1000 * seconds);

async function take(options, pictures) {
  const page = await open('', options);
  if (takesAll) await page.dialog.waitFor().then(() => page.screenshot({ path: `${folder}/${Object.keys(pictures)[0]}-login.png` }));
  await page.logIn('root', 'root');
  await page.locator('main').waitFor();
  for (const [name, [route, ...buttons]] of Object.entries(pictures)) {
    await page.go(route);
    for (const button of buttons) await page.click(button);
    await sleep(700);
    await page.screenshot({ path: `${folder}/${name}.png`, fullPage: Boolean(takesAll) && buttons.length === 0 });
    await page.keyboard.press('Escape');
  }
  await page.close();
}

if (takesAll) {
  await ask('stall');
  const routes = ['overview', 'keys', 'watch', 'leases', 'access', 'backups', 'slow'];
  const all = (size) => Object.fromEntries([...routes.map((route) => [`${size}-${route}`, [route]]), [`${size}-key`, [KEY]]]);
  await take({}, { ...all('wide'), edit: [KEY, 'Edit'], undo: [KEY, 'Undo'], add: ['overview', 'Add a member'], member: ['overview', 'Details'] });
  await take({ ...PHONE, colorScheme: 'dark' }, all('phone'));
  await other.call('cluster/member/add', { peerURLs: ['http://127.0.0.1:9'] });
  await ask('kill');
  await take({ locale: 'zh-CN', colorScheme: 'dark', viewport: { width: 1000, height: 760 } }, { broken: ['overview'], alarms: ['alarms'] });
} else {
  await take({ viewport: { width: 1280, height: 900 } }, { overview: ['overview'] });
  await take({ viewport: { width: 1280, height: 760 }, colorScheme: 'dark' }, { key: [KEY] });
  await take({ viewport: { width: 1280, height: 900 }, locale: 'zh-CN', colorScheme: 'dark' }, { 'overview-zh': ['overview'] });
  await take(PHONE, { 'phone-undo': [KEY, 'Undo'] });
  await ask('kill');
  await sleep(2000);
  await take(PHONE, { 'phone-overview': ['overview'], 'phone-alarms': ['alarms'] });
}
console.log(problems.join('\n'));
await finish(problems.length);
