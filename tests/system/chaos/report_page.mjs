// Checks the two reports of page_test.py. The arguments are Chromium's path and the URL of their folder.
import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';

const [executablePath, folder] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'], timeout: 300_000 });
const problems = [];

async function open(file, width) {
  const page = await browser.newPage({ viewport: { width, height: 900 } });
  page.setDefaultTimeout(120_000);
  page.on('pageerror', (error) => problems.push(error.stack));
  page.on('console', (message) => problems.push(message.text()));
  page.on('dialog', (dialog) => problems.push(`a script has opened "${dialog.message()}"`) && dialog.dismiss());
  page.on('request', (sent) => sent.url() === `${folder}/${file}` || problems.push(`a request to ${sent.url()}`));
  await page.goto(`${folder}/${file}`);
  page.texts = (selector) => page.locator(selector).allTextContents();
  // Every label of the timeline must lie within its drawing, and the page within the window.
  const clipped = await page.locator('.timeline text').evaluateAll((labels) => labels.filter((label) => {
    const [inner, outer] = [label, label.closest('svg')].map((element) => element.getBoundingClientRect());
    return label.textContent && (inner.left < outer.left || inner.right > outer.right || inner.top < outer.top || inner.bottom > outer.bottom);
  }).map((label) => label.textContent));
  assert.deepEqual(clipped, [], `clipped labels in ${file}`);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width);
  return page;
}

await open('index.html', 375);
const run = await open('index.html', 1280);
assert.match(await run.textContent('h1'), /^Keel passed: no anomaly in [\d,]+ acknowledged operations under \d+ faults of 2 kinds\.$/);
assert.deepEqual(await run.texts('.lane .name'), ['n1', 'n2', 'n3', 'kill-all', 'partition-leader', 'outages']);
for (const kind of ['leader', 'follower', 'down', 'cut', 'fault', 'outage']) {
  assert.ok(await run.locator(`.span.${kind}`).count() > 0, `the timeline has a span "${kind}"`);
}
assert.equal(await run.locator('.span.outage').count(), await run.locator('#outages tbody tr').count());
assert.match(await run.textContent('#outages'), /no majority was running and connected.*kill-all/);

const whole = await run.textContent('[role=status]');
const area = await run.getByRole('img', { name: 'Members' }).boundingBox();
await run.mouse.move(area.x + 400, area.y + 10);
assert.match(await run.textContent('.tooltip'), /n1.*n2.*n3.*writes/);
await run.mouse.down();
await run.mouse.move(area.x + 600, area.y + 10);
await run.mouse.up();
assert.notEqual(await run.textContent('[role=status]'), whole, 'dragging zooms in');
await run.getByRole('button', { name: 'Whole run' }).click();
assert.equal(await run.textContent('[role=status]'), whole);
await run.getByRole('button', { name: 'Zoom in' }).click();
const half = await run.textContent('[role=status]');
await run.locator('#outages a').first().click();
assert.notEqual(await run.textContent('[role=status]'), half, 'a time moves the timeline');

const anomaly = await open('anomaly.html', 375);
assert.match(await anomaly.textContent('h1'), /^The history failed/);
assert.ok((await anomaly.texts('.anomaly strong')).includes('read -> "</script><script>alert(1)</script>"'));
assert.deepEqual((await anomaly.texts('[aria-label^=Latency] .value-axis text')).slice(-2), ['10 s', '100 s']);
assert.equal(await anomaly.locator('path.mark').count(), 1);
assert.match(await anomaly.textContent('#anomalies'), /during partition \(<\/script><img/);

assert.deepEqual(problems, []);
await browser.close();
