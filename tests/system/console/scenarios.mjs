// Uses the console as people do. console_test.py runs it:
//   node scenarios.mjs CHROMIUM URL GROUP [WORD]
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { ask, base64, open, other, PHONE, problems, runScenarios, url } from './driver.mjs';

const PAGES = ['overview', 'keys', 'watch', 'leases', 'access', 'alarms', 'backups', 'slow'];
const limits = (perMinute) => `{"id":12345678901234567890,"per_minute":${perMinute},"burst":20}`;
const revisionItem = (page, { header }) => page.getByRole('listitem').filter({ hasText: new RegExp(`Revision ${Number(header.revision).toLocaleString('en')}(?!\\d)`) });

async function save(page, name) {
  const [download] = await Promise.all([page.waitForEvent('download'), page.click(name)]);
  return readFile(await download.path());
}

const withoutLogin = {
  async 'the root leads to the overview, which says which protections are off'() {
    const page = await open();
    await page.goto(url);
    await page.see('Healthy');
    assert.deepEqual(await page.locator('.protections a').allTextContents(), ['TLS is off', 'Logins are off']);
    await page.locator('table', { hasText: 'Client URL' }).getByText(new URL(url).host).waitFor();
  },

  async 'a key is found by keyboard, and a change in its history is undone'() {
    await other.putAll(Array.from({ length: 6000 }, (_, at) => `carts/${String(at).padStart(5, '0')}`), () => 'x'.repeat(1024));
    await other.put('config/shop/limits', limits(600));
    await other.put('config/shop/limits', limits(6));
    const page = await open();
    await page.see('Healthy');
    await page.keyboard.press('/');
    await page.getByRole('link', { name: 'carts/ 6,000' }).waitFor();
    await page.keyboard.insertText('LIMIT'); // slow typing would start several searches, and each redraws the list
    await page.locator('.rows').getByRole('link', { name: 'config/shop/limits' }).waitFor();
    await page.keyboard.press('ArrowDown');
    await page.keyboard.press('Enter');
    await page.see('12345678901234567890', page.locator('.value'));
    await page.see('"per_minute": 600', page.locator('.history del'));
    await page.button('Undo').press('Enter');
    await page.see('"per_minute": 600', page.dialog.locator('ins'));
    assert.equal(await other.get('config/shop/limits'), limits(6), 'the preview has changed the key');
    await page.confirm('Undo');
    await page.see('600', page.locator('.value'));
    assert.equal(await other.get('config/shop/limits'), limits(600));

    await page.go('keys?folder=carts/');
    await page.click('Show more');
    await page.locator('.rows a').nth(199).waitFor();
    assert.equal(await page.locator('.rows a').count(), 200);
  },

  async 'a write whose reply is lost may have taken effect, and the page says so'() {
    for (const [locale, edit, saveIt, warning] of [['en', 'Edit', 'Save', 'may still take effect'], ['zh-CN', '编辑', '保存', '仍可能生效']]) {
      await other.put('lost/key', 'old');
      const page = await open('keys?folder=lost/&key=lost/key', { locale });
      await page.click(edit);
      await page.edit(locale);
      await page.route('**/keel/txn', async (route) => {
        const response = await route.fetch();
        await (locale === 'en' ? route.abort('connectionreset') : route.fulfill({ response, body: '{"header":' }));
      });
      await page.click(saveIt, page.dialog);
      await page.see(warning, page.dialog);
      assert.equal(await other.get('lost/key'), locale);
    }
  },

  async 'the refusal of a proxy does not prove that a write had no effect'() {
    await other.put('proxied/key', 'old');
    const page = await open('keys?folder=proxied/&key=proxied/key');
    await page.click('Edit');
    await page.edit('new');
    await page.route('**/keel/txn', async (route) => {
      await route.fetch();
      await route.fulfill({ status: 403, json: { code: 7, message: 'etcdserver: permission denied' } });
    });
    await page.click('Save', page.dialog);
    await page.see('may still take effect', page.dialog);
    assert.equal(await other.get('proxied/key'), 'new');
  },

  async 'binary keys, large values and leases survive an edit'() {
    const key = Buffer.from('bin/\xff\x00\\\xe2\x80\xae\xe9\x94\xae', 'latin1');
    const { ID } = await other.call('lease/grant', { TTL: 3600, ID: '-5' });
    await other.put(key, Buffer.from('a\r\n\xfe\\x41\x00', 'latin1'), ID);
    const large = createHash('shake128', { outputLength: 1_400_000 }).digest();
    await other.put('bin/large', large);
    const page = await open('keys?folder=bin/');
    await page.locator('.rows').getByRole('link', { name: String.raw`\xff\x00\\\xe2\x80\xae键` }).click();
    await page.see('61 0d 0a fe', page.locator('.value'));
    await page.click('Edit');
    await page.locator('.CodeMirror-focused').waitFor();
    await page.keyboard.press('Control+End');
    await page.keyboard.type(String.raw`\xff`);
    await page.confirm('Save');
    assert.equal(await other.get(key, 'latin1'), 'a\r\n\xfe\\x41\x00\xff');
    assert.equal((await other.read(key)).lease, ID);

    await page.follow('large');
    await page.see('Only the first 4 KiB of 1.34 MiB');
    assert.ok(large.equals(await save(page, 'Download')));
    await page.click('Delete');
    await page.confirm('Delete');
    await page.see('Deleted', page.locator('.history'));
    await page.click('Undo');
    await page.confirm('Undo');
    assert.equal(await other.get('bin/large', 'hex'), large.toString('hex'));

    await page.go('leases?id=fffffffffffffffb');
    await page.click('Revoke');
    await page.confirm('Revoke');
    assert.equal(await other.get(key), null);
  },

  async 'names, keys and values from others stay text'() {
    const attack = `"'><img src=x onerror=alert(1)><script>alert(2)<\\script>{name}`;
    const shown = attack.slice(0, 32);
    await other.call('auth/role/add', { name: attack });
    await other.call('auth/user/add', { name: attack, password: 'x' });
    await other.call('auth/role/grant', { name: attack, perm: { key: base64(attack) } });
    // Without the policy, so that it cannot hide a mistake of the page.
    const page = await open('watch?prefix=xss/', { bypassCSP: true });
    const check = async (within) => {
      await page.see(shown, within);
      assert.equal(await page.locator('body script, img:not(.logo), [onerror], a[href^=javascript]').count(), 0);
    };
    await page.see('Live');
    const { ID } = await other.call('lease/grant', { TTL: 3600 });
    await other.put(`xss/${attack}`, JSON.stringify({ [attack]: attack }), ID);
    await other.put('xss/javascript:alert(3)', attack);
    await check(page.row('javascript:alert(3)'));
    await page.follow(shown);
    for (const part of ['.rows', '.value', '.history']) await check(page.locator(part));
    await page.click('Undo');
    await check(page.dialog);
    await page.keyboard.press('Escape');
    for (const name of [/^Leases/, 'Users and roles']) {
      await page.follow(name);
      await check(page.getByRole('table'));
    }
    await page.go(`keys?folder=${encodeURIComponent(attack)}`);
    await check(page.locator('.path'));
  },

  async 'the browser enforces the policy'() {
    const page = await open();
    await page.see('Healthy');
    const violated = await page.evaluate(async () => {
      const directives = new Set();
      const all = new Promise((resolve) => addEventListener('securitypolicyviolation', (event) => {
        if (directives.add(event.effectiveDirective).size === 4) resolve([...directives].sort());
      }));
      fetch('http://127.0.0.2:9/').catch(() => {});
      new Image().src = 'data:image/png,x';
      document.body.setAttribute('style', 'color: red');
      await Promise.resolve().then(() => (document.body.innerHTML = '<b>')).catch(() => {});
      return all;
    });
    assert.deepEqual(violated, ['connect-src', 'img-src', 'require-trusted-types-for', 'style-src-attr']);
    await page.close();
    assert.ok(problems.splice(0).length > 0, 'the driver has not noticed the violations');
  },

  async 'every page fits a phone, in Chinese and in the dark'() {
    const page = await open('', { ...PHONE, locale: 'zh-CN', colorScheme: 'dark' });
    const contents = ['.plot', '.rows a', '.badge.good', 'table', 'table', '.problem', '.command', 'table'];
    for (const [at, route] of [...PAGES, 'keys?key=config/shop/limits'].entries()) {
      await page.go(route);
      await page.locator(`.page.${route.split('?')[0]} ${contents[at] ?? '.diff'}`).first().waitFor();
      if (route === 'watch') await other.put('phone/wide', 'x'.repeat(200)).then(() => page.see('phone/wide'));
      assert.match(await page.locator('h1').textContent(), /^\p{Script=Han}+$/u);
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.viewport.width, `${route} is too wide`);
    }
    const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    const dark = await background();
    await page.click('切换深色与浅色');
    await page.click('English');
    await page.see('History');
    assert.notEqual(await background(), dark);
  },

  async 'a snapshot is complete, and an alarm is explained and cleared'() {
    const page = await open('backups');
    await page.see('Up to date');
    const snapshot = await save(page, 'Download a snapshot');
    assert.deepEqual(snapshot.subarray(-32), createHash('sha256').update(snapshot.subarray(0, -32)).digest());
    await other.call('maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' });
    await page.go('alarms');
    await page.see('Delete keys that you do not need.');
    await page.click('Clear the alarm');
    await page.confirm('Clear the alarm');
    assert.equal((await other.call('maintenance/alarm')).alarms, undefined);
  },

  async 'the backups page shows what can be restored, and how'() {
    const page = await open('backups');
    const tile = (label) => page.locator('.tile').filter({ hasText: label });
    await page.see(/\d\d:\d\d:\d\d/, tile('Restorable up to'));
    await page.see(/^Passed$/, tile('Restore rehearsal'));
    await page.type('Restore to this time (in your time zone)', '2026-11-21T12:00:01');
    await page.see(/--restore-from=\S+archive --restore-to-time=2026-11-2\dT\d\d:\d\d:01/);
  },

  async 'failed and overdue rehearsals are alarms'() {
    const page = await open('alarms');
    let change;
    await page.route('**/v3/console/cluster', async (route) => {
      const response = await other.call('console/cluster', route.request().postDataJSON());
      for (const { report } of response.members) Object.assign(report?.archive ?? {}, change);
      await route.fulfill({ json: response });
    });
    for (const [fields, title] of [
      [{ rehearsal_passed_ms: '1', rehearsal_failed_ms: '2' }, 'The last restore rehearsal has failed'],
      [{ rehearsal_passed_ms: '2', rehearsal_failed_ms: '1' }, 'A restore rehearsal is overdue'],
      [{ is_unwritable: true }, 'n2 cannot write the archive'],
    ]) {
      change = fields;
      await page.see(title);
    }
    await page.unrouteAll({ behavior: 'wait' });
  },

  async 'a member is added with the command that the page shows'() {
    const page = await open();
    await page.click('Add a member');
    await page.type('Peer URL', 'nonsense');
    await page.click('Add');
    await page.see('The URL must look like');
    await page.type('Peer URL', process.env.NEW_PEER_URL);
    await page.confirm('Add');
    await page.type('Client URL', process.env.NEW_CLIENT_URL);
    await page.see('Not started');
    await ask('run', await page.dialog.locator('pre').textContent());
    await page.confirm('Close');
    await page.see('4 of 4 voters are up');
    await page.see('3 / 3', page.row('n4'));
    await page.see('free', page.row('n4'));
  },

  async 'the page works without a quorum, and a watch misses nothing during a restart'() {
    const [watching, page] = [await open('watch?prefix=restart/'), await open('alarms')];
    await watching.see('Live');
    await page.see('Logins are off');
    await ask('kill', 'n1');
    await page.see('The member does not answer.');
    await ask('put', 'restart/missed');
    await ask('start', 'n1');
    await watching.see('restart/missed');
    await ask('kill', 'n2', 'n3');
    await page.see('n2 is unreachable');
    await page.see(/^No leader/);
    await page.go('keys?key=config/shop/limits');
    await page.see('per_minute', page.locator('.value'));
  },
};

// The two groups run at the same time and take about equally long. This one begins while logins are still off.
const withLogin = {
  async 'no edit or undo loses a write that it did not announce'() {
    await other.put('race/key', 'one');
    const second = await other.put('race/key', 'two');
    const page = await open('keys?folder=race/&key=race/key');
    await page.click('Edit');
    await page.edit('mine');
    await other.put('race/key', 'theirs');
    await page.click('Save');
    await page.see('Somebody has changed this key meanwhile', page.dialog);
    await page.see('theirs', page.dialog.locator('ins'));
    assert.equal(await other.get('race/key'), 'theirs');
    await page.confirm('Save');
    assert.equal(await other.get('race/key'), 'mine');

    await page.see('mine', page.locator('.history'));
    await page.click('Undo', revisionItem(page, second));
    await page.see('This key has changed again since.');
    await page.click('Undo', page.dialog);
    await page.getByLabel('Overwrite the later changes').check();
    assert.equal(await other.get('race/key'), 'mine');
    await other.put('race/key', 'after the preview');
    await page.click('Undo', page.dialog);
    await page.see('Somebody has changed this key meanwhile.');
    assert.equal(await other.get('race/key'), 'after the preview');
  },

  async 'a held Enter does not overwrite a conflict'() {
    await other.put('held/key', 'one');
    const page = await open('keys?folder=held/&key=held/key');
    // The first press meets the conflict, and the second is a repeat.
    const hold = async (warning) => {
      await page.keyboard.down('Enter');
      await page.see(warning, page.dialog);
      await page.evaluate(() => addEventListener('submit', () => (window.wasRepeated = true), { capture: true, once: true }));
      await page.keyboard.down('Enter');
      await page.keyboard.up('Enter');
      assert.equal(await page.evaluate(() => window.wasRepeated), undefined, 'the form was submitted again');
      assert.equal(await other.get('held/key'), 'theirs');
    };
    await page.click('Edit');
    await page.edit('mine');
    await other.put('held/key', 'theirs');
    await page.keyboard.down('Control');
    await hold('Somebody has changed this key meanwhile');
    await page.keyboard.press('Enter');
    await page.keyboard.up('Control');
    await page.see('mine', page.locator('.value'));

    await other.put('held/key', 'theirs');
    await page.reload();
    await page.click('New key');
    await page.type('Key', 'held/key');
    await hold('This key already exists');
  },

  async 'an undo takes or gives a lock only with consent, and never revives an expired one'() {
    const { ID } = await other.call('lease/grant', { TTL: 3600 });
    const taken = await other.put('locks/a', 'owner', ID);
    const page = await open('keys?folder=locks/');
    const preview = async (revision) => {
      await page.reload();
      await page.click('Undo', revisionItem(page, revision));
    };
    const undoWithConsent = async (revision) => {
      await preview(revision);
      await page.see('This key belongs to a lease.', page.dialog);
      assert.equal(await page.dialog.locator('form').evaluate((form) => form.checkValidity()), false);
      await page.getByLabel('Also change keys that have a lease').check();
      await page.confirm('Undo');
      return other.call('kv/range', { key: base64('locks/a') });
    };
    const released = await undoWithConsent(taken);
    assert.equal(released.kvs, undefined);
    assert.equal((await undoWithConsent(released)).kvs[0].lease, ID);

    // A change of the value alone needs no consent.
    await preview(await other.put('locks/a', 'changed', ID));
    await page.confirm('Undo');
    assert.deepEqual([await other.get('locks/a'), (await other.read('locks/a')).lease], ['owner', ID]);

    await other.put('locks/b', 'owner', ID);
    await other.put('locks/plain', 'x');
    const deleted = await other.call('kv/deleterange', { key: base64('locks/b'), range_end: base64('locks0') });
    const ended = await other.call('lease/revoke', { ID });
    await preview(deleted);
    await page.see('Its old lease has ended', page.dialog);
    await page.confirm('Undo');
    assert.deepEqual([await other.get('locks/b'), await other.get('locks/plain')], [null, 'x']);
    await preview(ended);
    await page.see('Nothing can be undone.', page.dialog);
    assert.deepEqual(await page.dialog.getByRole('button').allTextContents(), ['Close']);
  },

  async 'a TTL is set, kept and removed, and a counter is changed'() {
    const deadline = async () => (await other.read('ttl/n')).expires_at_ms;
    const page = await open('keys?folder=ttl/');
    const edit = async (value, ttl) => {
      await page.click('Edit');
      await page.edit(value);
      await page.type('TTL', ttl);
      await page.confirm('Save');
      await page.see(value, page.locator('.value'));
    };
    await page.click('New key');
    await page.type('Key', 'ttl/n');
    await page.type('TTL', '30');
    await page.click('Save');
    await page.see('Write the TTL as', page.dialog);
    await page.type('TTL', '2d');
    await page.confirm('Save');
    await page.see('Expires', page.locator('.facts'));
    const first = await deadline();
    assert.equal(Math.round((first - Date.now()) / 3_600_000), 48);
    await edit('9007199254740993', '');
    await page.click('Add a number');
    await page.type('Amount', '-9007199254740000');
    await other.call('keel/txn', { success: [{ request_add: { key: base64('ttl/n'), delta: 7 } }] });
    await page.confirm('Add a number');
    await page.see('The new value is 1000.');
    await page.see('1000', page.locator('.value'));
    assert.equal(await deadline(), first);
    await edit('for ever', '0');
    assert.equal(await deadline(), undefined);
    await page.see('for ever', page.locator('.history'));
    await page.click('Undo');
    await page.see('The key will expire at', page.dialog);
    await page.confirm('Undo');
    assert.equal(await deadline(), first);

    // Neither the editor nor an undo brings an expired key back by mistake.
    await page.see('1000', page.locator('.value'));
    await page.click('Edit');
    await page.dialog.waitFor();
    await other.call('keel/txn', { success: [{ request_put: { key: base64('ttl/n'), ignore_value: true, ttl_ms: 1 } }] });
    await page.see('Deleted', page.locator('.history'));
    await page.click('Save');
    await page.see('Somebody has changed this key meanwhile', page.dialog);
    await page.click('Save');
    await page.see('This key is gone.', page.dialog);
    await page.keyboard.press('Escape');
    await page.click('Undo');
    await page.see('Its old TTL has run out.', page.dialog);
  },

  async 'the deletion of a folder is undone as a whole'() {
    const keys = Array.from({ length: 30 }, (_, at) => `flags/${at}`);
    await other.putAll(keys, (key) => key.repeat(3000));
    await other.call('kv/deleterange', { key: base64('flags/'), range_end: base64('flags0') });
    const page = await open('keys?folder=flags/');
    await page.see('and 17+ more');
    await page.click('Show older changes');
    await page.see('Created', page.locator('.history'));
    await page.click('Undo');
    await page.confirm('Undo');
    for (const key of keys) assert.equal(await other.get(key), key.repeat(3000));
  },

  async 'root switches logins on, and adds a user who may only read'() {
    await other.call('auth/user/add', { name: 'root', password: 'secret' });
    await other.call('auth/user/grant', { user: 'root', role: 'root' });
    for (const key of ['app/colour', 'secrets/token', 'team/ann/note', 'team/bob/note']) await other.put(key, `value of ${key}`);
    const page = await open('access');
    assert.equal(await page.evaluate(() => performance.getEntriesByType('navigation')[0].nextHopProtocol), 'h2');
    await page.click('Require a login');
    await page.confirm('Require a login');
    await page.logIn('root', 'wrong');
    await page.see('The name or the password is wrong.');
    await page.logIn('root', 'secret');
    await page.getByText('Logins are off').waitFor({ state: 'detached' }); // the buttons move then
    await page.click('Add a role');
    await page.type('Name', 'reader');
    await page.confirm('Add');
    for (const prefix of ['app/', 'team/ann/']) {
      await page.click('Give reader a permission');
      await page.type('Key or prefix', prefix);
      await page.confirm('Add');
      await page.see(`${prefix}*`);
    }
    await page.click('Add a user');
    await page.type('Name', 'ann');
    await page.type('Password', 'password of ann');
    await page.confirm('Add');
    await page.click('Give ann a role');
    await page.confirm('Add');
    await page.see('reader', page.row('ann').first());
    await page.go('keys?key=app/colour');
    await page.click('Edit');
    await page.edit('blue');
    await page.confirm('Save');
    await page.see(/^root · /);
    await page.go('overview');
    await page.see('Backups are off');
    assert.deepEqual(await page.locator('.protections a').allTextContents(), ['Backups are off']);
    await page.go('slow');
    await page.see(/Authenticate|GetCluster/, page.getByRole('table'));
  },

  async 'a role that may not write sees only its keys, and changes nothing'() {
    const page = await open();
    await page.logIn('ann', 'password of ann');
    assert.ok(await page.button('Add a member').isDisabled());
    await page.follow('Keys');
    await page.follow('team/');
    await page.see('ann/', page.locator('.rows'));
    assert.equal(await page.locator('.rows a').count(), 1);
    await page.follow('All keys');
    await page.see('app/', page.locator('.rows'));
    await page.type('Find a key', 'o');
    await page.see('team/ann/note', page.locator('.rows'));
    assert.deepEqual(await page.locator('.rows a').allTextContents(), ['app/colour', 'team/ann/note']);
    await page.go('keys?key=secrets/token');
    await page.see('Your roles do not allow this.');
    await page.go('keys?key=app/colour');
    await page.see('You have read-only access to this key.');
    for (const name of ['New key', 'Edit', 'Delete', 'Undo']) assert.ok(await page.button(name).isDisabled(), name);
    // The server refuses it too.
    await page.button('Undo').evaluate((button) => button.onclick() && null);
    await page.click('Undo', page.dialog);
    await page.see('Your roles do not allow this.', page.dialog);
    await page.keyboard.press('Escape');
    await other.logIn('root', 'secret');
    assert.equal(await other.get('app/colour'), 'blue');
    await page.go('watch');
    await page.see('Live');
    for (const key of ['secrets/new', 'app/new', 'team/ann/new']) await other.put(key, 'x');
    await page.see('team/ann/new');
    await page.see('app/new');
    await page.see('Events: 2');
    for (const route of ['backups', 'slow']) {
      await page.go(route);
      await page.see('This page needs the role root', page.locator(`.${route}`));
    }
  },

  async 'an expired login loses no edit, and the logout forgets the token'() {
    const page = await open('keys?key=app/colour');
    await other.call('auth/user/add', { name: 'bob', password: 'old' });
    await other.call('auth/user/grant', { user: 'bob', role: 'root' });
    await page.logIn('bob', 'old');
    await page.click('Edit');
    await page.edit('green');
    await other.call('auth/user/changepw', { name: 'bob', password: 'new' });
    await page.see('Your login has expired.');
    await page.logIn('bob', 'new');
    await page.getByText('Your login has expired.').waitFor({ state: 'detached' });
    await page.confirm('Save');
    assert.equal(await other.get('app/colour'), 'green');
    assert.deepEqual(await page.context().cookies(url), []);
    await page.click('Log out');
    await page.see('Log in to Keel');
    assert.equal(await page.evaluate(() => sessionStorage.length + localStorage.length), 0);
  },
};

// The members run in keel-sandbox, and the console is that of n1.
const withPartitions = {
  async 'the map shows only what the members know about a partition'() {
    const page = await open('overview');
    // The lines are n1-n2, n1-n3 and n2-n3.
    const seeLinks = (...states) => page.waitForFunction(
      (wanted) => [...document.querySelectorAll('.map .link')].every((line, at) => wanted[at].split('|').includes(line.classList[1])), states);
    const WORKS = 'open|replicates';
    await page.see('Healthy');
    await ask('lead', 'n3');
    await page.see(/^Leader$/, page.row('n3'));
    await ask('sandbox', 'freeze', 'n3');
    await page.see('previously n3');
    await page.see('Unreachable', page.row('n3'));
    await seeLinks(WORKS, 'broken', 'broken');
    await ask('sandbox', 'heal');
    await ask('sandbox', 'cut', 'n1', 'n2');
    await page.see('Unreachable', page.row('n2'));
    await seeLinks('broken', WORKS, WORKS);
    await ask('sandbox', 'cut', 'n1');
    await page.see('No leader', page.row('n1'));
    await seeLinks('broken', 'broken', 'unknown');
    await ask('sandbox', 'freeze', 'n1');
    await page.see('The member does not answer.');
    await ask('sandbox', 'heal');
    await page.see('Healthy');
  },
};

await runScenarios({ withoutLogin, withLogin, withPartitions });
