// Reads the documentation site from files. site_test.py runs it.
//   node site.mjs CHROMIUM URL
import assert from 'node:assert/strict';
import { chromium } from 'playwright-core';

const [executablePath, url] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'], timeout: 300_000 });
const page = await browser.newPage({ viewport: { width: 1400, height: 900 } });
page.setDefaultTimeout(180_000);
const problems = [];
page.on('pageerror', (error) => problems.push(error.message));
page.on('request', (request) => request.url().startsWith(url) || request.url().startsWith('blob:') || problems.push(request.url()));

await page.goto(`${url}/index.html`);
const search = page.getByRole('textbox', { name: 'Search' });
// Every key starts a search, and the first letters of a word match most of the site.
async function find(text) {
  await search.fill(text.slice(0, -1));
  await search.press(text.at(-1));
}
await find('--rate-limits');
// The theme folds a result with a low score away, and the scores depend on all other pages.
await page.locator('.md-search-result a[href*="limits.html"][href$="#rate-limits"]').waitFor({ state: 'attached' });
await find('grantedTTL');
await page.locator('.md-search-result a[href*="grpc/lease.html"][href*="LeaseTimeToLiveResponse"]').dispatchEvent('click');
await page.getByRole('cell', { name: 'the TTL after each renewal' }).waitFor();

await page.getByRole('link', { name: 'Reference of the SDK' }).click();
await page.getByRole('link', { name: 'Watcher', exact: true }).waitFor();

await page.goto(`${url}/docs/guides/recipes.html`);
await page.locator('.tabbed-labels > label', { hasText: 'Go' }).first().click();
await page.locator('code', { hasText: 'func writeReportAlone' }).waitFor();
await page.locator('code', { hasText: 'Status WriteReportAlone' }).waitFor({ state: 'hidden' });

await page.setViewportSize({ width: 390, height: 800 });
await page.goto(`${url}/docs/reference/operations.html`);
assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'the page is wider than a phone');

await browser.close();
assert.deepEqual(problems, []);
