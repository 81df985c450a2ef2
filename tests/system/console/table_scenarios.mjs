// Uses the page for tables and queues as people do. console_test.py runs it:
//   node table_scenarios.mjs CHROMIUM URL GROUP [WORD]
import assert from 'node:assert/strict';
import { open, other, PHONE, runScenarios } from './driver.mjs';

const transact = async (...success) => (await other.call('keel/txn', { success })).responses;
const insert = (value) => ({ request_insert: { table: 'orders', value } });

async function addDeadLetter(body, error) {
  await transact({ request_enqueue: { queue: 'mail', body } });
  await other.call('keel/tables/await', { queue: 'mail', wait_ms: 60_000 });
  const { number, claim } = (await transact({ request_claim: { queue: 'mail' } }))[0].response_claim.task;
  await transact({ request_settle: { queue: 'mail', number, claim, action: 'FAIL', error } });
}

const tables = {
  async 'a table shows its indexes, and its rows by an index and in pages'() {
    await other.call('keel/tables/create', { name: 'orders', indexes: [{ fields: ['user', 'total'] }] });
    const order = (_, at) => insert(JSON.stringify({ user: at % 2 ? 'bob' : 'ann', total: 100 - at, item: `item-${at + 1}` }));
    await transact(...Array.from({ length: 25 }, order), insert('{"user":"7","total":9007199254740993,"tags":["<b>",{"a":1,"b":2}]}'));
    await other.call('keel/tables/create', { name: 'orders', indexes: [{ fields: ['user'], unique: true }] });
    const page = await open('tables?name=orders');
    await page.see('Ready', page.row('user, total'));
    await page.see('orders/', page.row('Failed'));
    await page.see('item-20');
    await page.click('Next');
    await page.see('9007199254740993');
    assert.deepEqual(await page.row('9007199254740993').getByRole('cell').allTextContents(),
      ['26', '"7"', '9007199254740993', '', '["<b>",{"a":1,"b":2}]']);

    const awaitIds = (ids) => page.waitForFunction((wanted) =>
      String([...document.querySelectorAll('.records tbody tr')].map((row) => row.dataset.id)) === wanted, String(ids));
    await page.getByRole('combobox').selectOption('user, total');
    await page.type('user', 'bob');
    await page.click('Find');
    await awaitIds([24, 22, 20, 18, 16, 14, 12, 10, 8, 6, 4, 2]);
    await page.getByLabel('Last rows first').check();
    await awaitIds([2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22, 24]);
    await page.type('user', '"7"');
    await page.click('Find');
    await awaitIds([26]);
  },

  async 'an undo of all keys deletes a new row, and leaves its indexes to the server and its counter alone'() {
    await transact(insert('{"user":"eve","total":1}'));
    const page = await open('keys');
    await page.click('Undo', page.locator('.history li').filter({ hasText: 'orders/00000000000000000027' }));
    await page.see('The ID counter of a table is never rolled back', page.dialog);
    await page.confirm('Undo');
    assert.equal(await other.get('__keel/counters/orders'), '27');
    const { rows, problems } = await other.call('keel/tables/verify', { name: 'orders' });
    assert.deepEqual([rows, problems], ['26', undefined]);
  },

  async 'an undo leaves a row alone that has changed again, and restores the others'() {
    const update = (id, set) => ({ request_update: { table: 'orders', id: btoa(id.padStart(20, '0')), set } });
    await transact(update('1', '{"item":"mistake"}'), update('2', '{"item":"mistake"}'));
    await transact(update('2', '{"item":"newer"}'));
    const page = await open('keys?folder=orders/');
    await page.click('Undo', page.locator('.history li').nth(1));
    await page.see('It is left alone', page.dialog);
    await page.confirm('Undo');
    const itemOf = async (id) => JSON.parse(await other.get(`orders/${id.padStart(20, '0')}`)).item;
    assert.deepEqual([await itemOf('1'), await itemOf('2')], ['item-1', 'newer']);
  },

  async 'lists and changes have the internal keys only on request'() {
    const page = await open('watch');
    await page.see('Live');
    await transact(...Array.from({ length: 100 }, () => insert('{"user":"many","total":1}')));
    await page.see('Events: 100');
    await other.put('orders/42', '{"user":"unpadded","total":1}');
    await page.see('orders/42');
    assert.equal(await page.getByText('__keel').count(), 0);
    await page.go('keys');
    await page.see('orders/42', page.locator('.history'));
    await page.see('Show internal keys');
    assert.equal(await page.getByText('__keel').count(), 0);
    await page.follow('Show internal keys');
    await page.see('counters/', page.locator('.rows'));
    await page.see('__keel/tables/index/', page.locator('.history'));
  },

  async 'a key with an unpadded number has an id with an equals sign'() {
    const page = await open('tables?name=orders');
    await page.getByLabel('Last rows first').check();
    await page.see('=42', page.row('unpadded'));
  },

  async 'a queue shows its depth and its dead letters, and retries one, also on a phone in Chinese'() {
    await other.call('keel/tables/create', { name: 'mail', queue: { max_attempts: 1 } });
    await addDeadLetter('{"to":"ann"}', 'the mailbox is full');
    await addDeadLetter('{"to":"bob"}', 'x'.repeat(900));
    const page = await open('tables?name=mail');
    const fact = (name) => page.locator('.facts div').filter({ hasText: name }).locator('dd');
    await page.see('2', fact('Dead letters'));
    await page.see('{"to":"ann"}', page.row('the mailbox is full'));
    assert.ok(await page.locator('.records').evaluate((box) => box.scrollWidth === box.clientWidth), 'a long error hides the buttons');
    await page.click('Retry', page.row('the mailbox is full'));
    await page.see('1', fact('Waiting for a worker'));
    await page.see('sec', fact('Longest wait'));
    await page.row('the mailbox is full').waitFor({ state: 'detached' });

    const phone = await open('', { ...PHONE, locale: 'zh-CN' });
    for (const [name, text] of [['mail', '重试'], ['orders', 'item-20']]) {
      await phone.go(`tables?name=${name}`);
      await phone.see(text);
      assert.equal(await phone.evaluate(() => document.documentElement.scrollWidth), PHONE.viewport.width, `${name} is too wide`);
    }
  },
};

await runScenarios({ tables });
