// Uses the editor, folders, services and releases as people do. console_test.py runs it:
//   node config_scenarios.mjs CHROMIUM URL GROUP [WORD]
// The instances are only their keys, by the rules of docs/design/config_and_services.md.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { ask, base64, open, other, PHONE, prefixOf, runScenarios } from './driver.mjs';

const ATTACK = '<img src=x onerror=alert(1)>\u202e{name}';
const ATTACK_SHOWN = String.raw`<img src=x onerror=alert(1)>\xe2\x80\xae{name}`;

const hash = (bytes) => createHash('sha256').update(bytes).digest();
const sized = (text) => `${Buffer.byteLength(text)}:${text}`;
const versionOf = (config) => hash(Object.keys(config).sort().map((name) => sized(name) + sized(config[name])).join('')).toString('hex', 0, 6);
const bucketOf = (prefix, name) => Number(hash(`${prefix}\0${name}`).readBigUInt64BE() % 100n);
const range = (count) => Array.from({ length: count }, (_, at) => at);
const text = (field = '') => Buffer.from(field, 'base64').toString();
const record = async (key) => JSON.parse(await other.get(key));
const newestChange = async (key) => (await other.call('history/changes', { key: base64(key), limit: 1 })).changes[0];
const putConfig = (folder, config) => other.putAll(Object.keys(config).map((name) => folder + name), (key) => config[key.slice(folder.length)]);

async function readConfig(folder) {
  const { kvs = [] } = await other.call('kv/range', prefixOf(folder));
  return Object.fromEntries(kvs.map(({ key, value }) => [text(key).slice(folder.length), text(value)]).filter(([name]) => name));
}

function startRelease(prefix, config, percent) {
  const values = Object.entries(config).map(([name, value]) => ({ name: base64(name), value: base64(value) }));
  return other.call('keel/releases/step', { prefix: base64(prefix), step: 'START', values, prune: true, target: { percent } });
}

// The instance number 7 is web-7.
function report(prefix, numbers, fields) {
  const toReport = (at) => ({ prefix, instance: `web-${at}`, labels: { zone: 'ab'[at % 2] }, ...fields });
  return putConfig(`__keel/instances/${prefix}`, Object.fromEntries(numbers.map((at) => [`@${(at + 1).toString(16)}`, JSON.stringify(toReport(at))])));
}

async function openAs(user, route) {
  const page = await open(route);
  await page.logIn(user, user);
  await page.locator('main').waitFor();
  return page;
}

// Submits the dialog, which must stay open and show the error.
async function refused(page, action, error) {
  await page.click(action, page.dialog);
  await page.see(error, page.dialog.getByRole('alert'));
}

const config = {
  async 'the editor highlights, and shows the difference before it saves with a note'() {
    await other.put('app/limits', '{"id":12345678901234567890,"rate":5}');
    await other.put('docs/retry', 'attempts: 3\n');
    const page = await open('keys?folder=app/&key=app/limits');
    await page.see('rate', page.locator('.value'));
    assert.equal(await page.evaluate(() => typeof CodeMirror), 'undefined', 'the editor was loaded before it was needed');
    await page.click('Edit');
    await page.click('Format');
    await page.see('12345678901234567890', page.locator('.cm-number'));
    await page.locator('.CodeMirror-gutters').waitFor();
    await page.edit('{"rate":50}');
    await page.see('"rate": 50', page.dialog.locator('ins'));
    assert.equal((await other.read('app/limits')).version, '1', 'the preview has written the key');
    await page.type('Note', '长'.repeat(342));
    await refused(page, 'Save', 'A note has at most 1,024 bytes.');
    await page.type('Note', '提高 100% + <b>');
    await page.confirm('Save');
    await page.see('提高 100% + <b>', page.locator('.history'));
    assert.equal(await other.get('app/limits'), '{"rate":50}');

    await page.go('keys?folder=docs/&key=docs/retry');
    await page.see('attempts', page.locator('.value'));
    await page.click('Edit');
    await page.see('attempts', page.locator('.yaml .cm-atom'));
    await page.edit('attempts: many\n');
    await page.keyboard.press('Tab');
    assert.equal(await page.evaluate(() => document.activeElement.type), 'checkbox', 'the keyboard cannot leave the editor');
  },

  async 'a folder is deleted after a preview, and that is undone beyond a compaction'() {
    const page = await open('keys?folder=kept/');
    await page.see('Only until the next compaction');
    await page.click('Keep the history');
    await page.confirm('Save');
    await page.see('Kept for 365 days');
    await putConfig('kept/', { a: '1', 'sub/b': '2' });
    await other.put('kept0', 'beside the folder');
    await page.click('Delete the folder');
    await page.see('kept/sub/b', page.dialog);
    await page.getByLabel('Delete all these keys').check();
    await other.put('kept/c', '3');
    await refused(page, 'Delete', 'Somebody has changed these keys meanwhile.');
    await page.confirm('Cancel');
    await page.click('Delete the folder');
    await page.see('Keys to delete: 3');
    await page.getByLabel('Delete all these keys').check();
    await page.type('Note', 'no longer needed');
    await page.confirm('Delete');
    assert.deepEqual([await readConfig('kept/'), await other.get('kept0')], [{}, 'beside the folder']);

    const { header } = await other.put('kept0', 'later');
    await other.call('kv/compaction', { revision: header.revision, physical: true });
    await assert.rejects(other.call('kv/range', { key: base64('kept/a'), revision: header.revision - 2 }), /compacted/);
    await page.reload();
    await page.click('Undo', page.getByRole('listitem').filter({ hasText: 'no longer needed' }));
    await page.type('Note', 'still needed');
    await page.confirm('Undo');
    await page.see('still needed', page.locator('.history'));
    assert.deepEqual(await readConfig('kept/'), { a: '1', c: '3', 'sub/b': '2' });
    await page.follow('sub/');
    await page.see('Kept for 365 days · kept/');
  },

  async 'services follow their instances, whose fields stay text'() {
    const { ID } = await other.call('lease/grant', { TTL: 3600 });
    const register = (Addr, fields, lease) => other.put(`services/orders/${Addr}`, JSON.stringify({ Op: 0, Addr, Metadata: null, ...fields }), lease);
    await register('10.0.0.1:80', {});
    const page = await open('services', { bypassCSP: true }); // so that the policy cannot hide a mistake of the page
    await page.see('100%', page.row('10.0.0.1:80'));
    await register('10.0.0.2:80', { Weight: 3, Labels: { zone: ATTACK } }, ID);
    await register('10.0.0.3:80', { Weight: 0 }, ID);
    await register('10.0.0.4:80', { Labels: { zone: { href: 'x' } } }, ID);
    await other.put('services/orders/junk', 'null', ID);
    await page.see('are not valid registrations: 2');
    await page.see('75%', page.row(`zone=${ATTACK_SHOWN}`));
    await page.see('Gets no requests', page.row('10.0.0.3:80'));
    assert.equal(await page.locator('img:not(.logo)').count(), 0);
    // The number of keys stays the same.
    await other.call('kv/txn', { success: [
      { request_delete_range: { key: base64('services/orders/10.0.0.1:80') } },
      { request_put: { key: base64('services/orders/b'), value: base64('{"Addr":"b:80"}'), lease: ID } }] });
    await page.see('25%', page.row('b:80'));
    assert.equal(await page.row('10.0.0.1:80').count(), 0);
    await other.call('lease/revoke', { ID });
    await page.see('No instance is registered');
    await register('10.0.0.1:80', { Labels: { zone: 'a'.repeat(500) } });
  },

  async 'a user with the permissions starts, widens and promotes among 10,000 instances'() {
    const [before, after] = [{ 'db/port': '5432', mode: 'fast' }, { 'db/port': '6432', pool: '8' }];
    await putConfig('shop/', before);
    await report('shop/', range(10_000), { version: '992e9552af6b' });
    await report('secret/', [0], { version: 'x' });
    const permit = (access) =>
      ({ 'shop/': access, '__keel/releases/shop/': access, '__keel/candidates/shop/': access, '__keel/instances/shop/': 'READ' });
    await other.addRole('shop-reader', permit('READ'));
    await other.addRole('shop-releaser', permit('READWRITE'));
    await other.addUser('root', 'root');
    await other.addUser('ann', 'shop-reader');
    await other.addUser('bob', 'shop-releaser');
    await other.call('auth/enable');
    await other.logIn('root', 'root');

    const ann = await openAs('ann', 'releases');
    await ann.see('10,000', ann.locator('.summary tr').filter({ hasText: '992e9552af6bPromoted' }));
    assert.deepEqual(await ann.locator('.rows a').allTextContents(), ['shop/']);
    assert.ok(await ann.getByRole('row').count() < 50);
    await ann.type('Find an instance or a label', 'web-9876 zone=a');
    await ann.see('web-9876');
    assert.ok(await ann.button('Start a release').isDisabled());
    await ann.close();

    const bob = await openAs('bob', 'releases?name=shop/');
    const first = range(10_000).filter((at) => bucketOf('shop/', `web-${at}`) < 10);
    await bob.click('Start a release');
    await bob.edit('6432');
    await bob.getByLabel('Key', { exact: true }).selectOption({ label: 'mode' });
    await bob.see('fast', bob.locator('.editor'));
    await bob.click('Remove');
    await bob.type('Name of a new key', 'pool');
    await bob.click('Add');
    await bob.see('pool', bob.dialog.locator('.subject'));
    await bob.edit('8');
    await bob.type('Note', 'use the pooler');
    await bob.see(`After this step, ${first.length.toLocaleString('en')} of 10,000 instances get the candidate.`);
    await bob.confirm('Start');
    const head = { version: versionOf(after), base: '992e9552af6b', note: 'use the pooler' };
    const { base_revision, ...release } = await record('__keel/releases/shop/');
    assert.deepEqual(release, { ...head, releaser: 'bob', targets: [{ percent: 10, labels: {} }], chosen: first.length });
    assert.equal(base_revision + 1, Number((await other.read('__keel/releases/shop/')).mod_revision));
    assert.deepEqual(await Promise.all(['shop/', '__keel/candidates/shop/'].map(readConfig)), [before, after]);

    await bob.click('Widen');
    await bob.type('Percent', '2');
    await bob.type('Only with these labels', 'zone=b');
    await refused(bob, 'Widen', 'Some chosen instances may not');
    await report('shop/', first, { version: head.version });
    await refused(bob, 'Widen', 'These instances already get the candidate.');
    await bob.type('Percent', '20');
    const added = range(10_000).filter((at) => at % 2 === 1 && !first.includes(at) && bucketOf('shop/', `web-${at}`) < 20);
    await bob.see(`After this step, ${(first.length + added.length).toLocaleString('en')} of 10,000`);
    await bob.confirm('Widen');
    assert.deepEqual((await record('__keel/releases/shop/')).targets[1], { percent: 20, labels: { zone: 'b' } });
    await report('shop/', added, { version: head.version });

    // The rejection arrives after the preview.
    await bob.click('Promote');
    await bob.see('6432', bob.dialog.locator('ins'));
    await report('shop/', [first[0]], { version: head.base, rejected: { version: head.version, reason: ATTACK } });
    await refused(bob, 'Promote', 'Some chosen instances may not');
    await bob.see(ATTACK_SHOWN, bob.locator('.rejections'));
    assert.deepEqual(await readConfig('shop/'), before);
    await bob.getByLabel('Continue anyway').check();
    await bob.confirm('Promote');
    assert.deepEqual(await Promise.all(['shop/', '__keel/candidates/shop/'].map(readConfig)), [after, {}]);
    const [changed, ended] = await Promise.all(['shop/mode', '__keel/releases/shop/'].map(newestChange));
    assert.deepEqual([changed.note, changed.revision, ended.after], ['use the pooler (released by bob)', ended.revision, undefined]);
  },

  async 'a release shows hostile texts safely, and refuses overlaps and changes behind its back'() {
    const before = { port: '80', spare: 'x' };
    await putConfig('web/eu/', before);
    const page = await openAs('root', 'releases?name=web/eu/');
    await page.click('Start a release');
    await page.edit('81');
    for (const prefix of ['web/', 'web/eu/west/']) {
      await other.put(`__keel/releases/${prefix}`, '{}');
      await refused(page, 'Start', 'or of an overlapping one, is in progress');
      await other.delete(`__keel/releases/${prefix}`);
    }
    await other.put('web/eu/spare', 'y');
    await refused(page, 'Start', 'Somebody has changed these keys meanwhile.');
    await other.put('web/eu/spare', 'x');
    await page.confirm('Start');

    await page.click('Promote');
    await page.dialog.waitFor();
    await other.delete('web/eu/spare');
    await refused(page, 'Promote', 'The promoted keys have changed since the release began.');
    await page.confirm('Cancel');
    await page.see('The promoted keys have changed since the release began.');
    await page.click('Abort');
    await page.confirm('Abort');
    const left = [await other.get('__keel/releases/web/eu/'), await readConfig('__keel/candidates/web/eu/'), await readConfig('web/eu/')];
    assert.deepEqual(left, [null, {}, { port: '80' }]);

    await startRelease('web/eu/', { port: ATTACK }, 10);
    await other.put('__keel/releases/web/eu/', JSON.stringify({ ...(await record('__keel/releases/web/eu/')), note: ATTACK }));
    for (const part of ['.release .facts', '.release ins']) await page.see(ATTACK_SHOWN, page.locator(part));
  },

  async 'keelctl and the console continue each other, with 1,000 keys in one transaction'() {
    const flags = (value) => Object.fromEntries(range(1000).map((at) => [`flag-${at}`, value]));
    const rollout = (...words) => ask('keelctl', '--user=root:root', 'rollout', ...words, '--prefix', 'big/');
    await startRelease('big/', flags('on'), 5);
    const page = await openAs('root', 'releases?name=big/');
    await rollout('widen', '--percent', '20');
    await page.see('20%', page.locator('.release'));
    await page.click('Promote');
    await page.see('and 980 more', page.dialog);
    await page.confirm('Promote');
    assert.deepEqual(await readConfig('big/'), flags('on'));
    await page.click('Start a release');
    await page.edit('off');
    await page.confirm('Start');
    await rollout('promote');
    assert.deepEqual(await readConfig('big/'), { ...flags('on'), 'flag-0': 'off' });
  },

  async 'an instance that needs a restart, or has just restarted, holds a release back'() {
    await putConfig('db/', { url: 'old' });
    await report('db/', [0], { version: versionOf({ url: 'old' }) });
    const page = await openAs('root', 'releases?name=db/');
    await page.click('Start a release');
    await page.edit('new');
    await page.type('Percent', '100');
    await page.confirm('Start');
    await report('db/', [0], { version: versionOf({ url: 'new' }), needs_restart: ['spring.datasource.url'] });
    await page.see('Needs a restart', page.row('spring.datasource.url'));
    await page.click('Promote');
    await page.see('need a restart to run the candidate: 1', page.dialog);
    await refused(page, 'Promote', 'Some chosen instances may not');
    // To overrule one kind of objection is not to overrule the next.
    await page.getByLabel('Continue anyway').check();
    await other.delete('__keel/instances/db/@1');
    await report('db/', [1], { version: versionOf({ url: 'new' }) });
    await page.click('Promote', page.dialog);
    await page.see('have restarted in the last 30 seconds: 1', page.dialog);
    assert.deepEqual(await readConfig('db/'), { url: 'old' });
  },

  async 'an instance that becomes unhealthy holds a release back until it recovers'() {
    await putConfig('ill/', { url: 'old' });
    await report('ill/', [0, 1, 2], { version: versionOf({ url: 'old' }) });
    const page = await openAs('root', 'releases?name=ill/');
    await page.click('Start a release');
    await page.edit('new');
    await page.type('Percent', '100');
    await page.confirm('Start');
    const version = versionOf({ url: 'new' });
    await report('ill/', [0, 1], { version });
    await report('ill/', [2], { version, unhealthy: true });
    await page.see('2 of 3', page.locator('.release'));
    await page.see('Unhealthy', page.locator('.summary'));
    await page.click('Promote');
    await page.see('have become unhealthy with the candidate: 1', page.dialog);
    await refused(page, 'Promote', 'Some chosen instances may not');
    await report('ill/', [2], { version });
    await page.confirm('Promote');
    assert.deepEqual(await readConfig('ill/'), { url: 'new' });
  },

  async 'the pages for config and services fit a phone, in Chinese'() {
    await other.put('__keel/releases/web/eu/', JSON.stringify({ version: 'v', note: 'x'.repeat(5000) }));
    await report('web/eu/', [1], { instance: 'y'.repeat(5000), version: 'z'.repeat(500), rejected: { version: 'v', reason: 'r'.repeat(5000) } });
    const page = await open('', { ...PHONE, locale: 'zh-CN' });
    await page.logIn('root', 'root');
    await page.locator('main').waitFor();
    const contents = { 'releases?name=web/eu/': '.rejections', services: '.instances code', 'keys?folder=web/eu/': '.folder' };
    for (const [route, content] of Object.entries(contents)) {
      await page.go(route);
      await page.locator(content).first().waitFor();
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.viewport.width, `${route} is too wide`);
    }
  },
};

await runScenarios({ config });
