// Uses the console through keelctl console, as root of three members with TLS. keelctl_test.py runs it.
import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { ask, open, runScenarios } from './driver.mjs';

const throughKeelctl = {
  async 'the pages work without a login, also while members die'() {
    const page = await open(process.env.START_PAGE);
    await page.see('root', page.locator('aside'));
    assert.doesNotMatch(page.url(), /secret/);
    assert.doesNotMatch(await page.locator('main').innerText(), /TLS is off/);
    assert.equal(await page.button('Log out').count(), 0);
    await page.reload();
    await page.locator('.dot.good').nth(2).waitFor();

    await ask('put', 'app/first');
    await page.go('keys?folder=app/&key=app/first');
    await page.click('Edit');
    await page.edit('edited');
    await page.dialog.locator('[name=note]').fill('为什么 100%');
    await page.confirm('Save');
    await page.see('为什么 100%', page.locator('.history'));
    await page.go('access');
    await page.see('app/*');
    await page.go('leases');
    await page.see('No leases');
    await page.go('backups');
    const [download] = await Promise.all([page.waitForEvent('download'), page.click('Download a snapshot')]);
    assert.ok((await stat(await download.path())).size > 0);

    await page.go('watch?prefix=app/');
    await page.see('Live');
    const first = await page.locator('.brand span').innerText();
    await ask('kill', first);
    await ask('put', 'app/second');
    await page.see('app/second');

    const second = first === 'n1' ? 'n2' : 'n1';
    await ask('kill', second);
    await page.go('overview');
    await page.see('This member has no leader.');
    for (const name of [first, second]) await page.row(name).locator('.dot.bad').waitFor();
    // A survivor that leads is green until it has missed its quorum.
    await page.locator('main .good').first().waitFor({ state: 'detached' });
    await page.go('keys?folder=app/&key=app/first');
    await page.see('edited');
  },

  async 'another browser cannot use the link again'() {
    const page = await open(process.env.START_PAGE, { locale: 'zh-CN' });
    await page.see('此链接只能使用一次');
    assert.equal(await page.locator('main, dialog').count(), 0);
  },
};

await runScenarios({ throughKeelctl });
