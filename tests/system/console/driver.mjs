// Opens the console in Chromium, and watches every page for errors, violations of its
// Content-Security-Policy and requests to other servers. The first arguments of a script are
// Chromium's path and the URL of a member.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { chromium, request } from 'playwright-core';

export const [executablePath, url, ...rest] = process.argv.slice(2);
export const PHONE = { viewport: { width: 375, height: 720 }, isMobile: true, hasTouch: true };
export const problems = [];

const browser = await chromium.launch({ executablePath, args: ['--disable-gpu'], timeout: 300_000 });
const client = await request.newContext({ ignoreHTTPSErrors: true, timeout: 120_000 });
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

// Lets the Python script do something to a member, and waits until it is done.
export async function ask(...words) {
  console.log(`ask ${JSON.stringify(words)}`);
  await answers.next();
}

// Another client of the cluster. Keys and values are strings or buffers.
export const base64 = (bytes) => Buffer.from(bytes).toString('base64');
export const prefixOf = (folder) => ({ key: base64(folder), range_end: base64(folder.replace(/\/$/, '0')) });
export const other = {
  token: '',
  async call(path, data = {}) {
    const response = await client.post(`${url}/v3/${path}`, { data, headers: this.token ? { authorization: this.token } : {} });
    assert.ok(response.ok(), await response.text());
    return response.json();
  },
  async logIn(name, password) {
    this.token = '';
    this.token = (await this.call('auth/authenticate', { name, password })).token;
  },
  delete: (key) => other.call('kv/deleterange', { key: base64(key) }),
  put: (key, value, lease) => other.call('kv/put', { key: base64(key), value: base64(value), lease }),
  read: async (key) => (await other.call('kv/range', { key: base64(key) })).kvs?.[0],
  async get(key, encoding = 'utf8') {
    const kv = await this.read(key);
    return kv ? Buffer.from(kv.value ?? '', 'base64').toString(encoding) : null;
  },
  async addRole(name, permissions) {
    await this.call('auth/role/add', { name });
    for (const [folder, permType] of Object.entries(permissions)) await this.call('auth/role/grant', { name, perm: { permType, ...prefixOf(folder) } });
  },
  // The password is the name.
  async addUser(name, role) {
    await this.call('auth/user/add', { name, password: name });
    await this.call('auth/user/grant', { user: name, role });
  },
  async putAll(keys, valueOf) {
    const batches = Array.from({ length: Math.ceil(keys.length / 128) }, (_, at) => keys.slice(128 * at, 128 * at + 128));
    const toPut = (key) => ({ request_put: { key: base64(key), value: base64(valueOf(key)) } });
    for (const batch of batches) await this.call('kv/txn', { success: batch.map(toPut) });
  },
};

export async function open(route = '', options = {}) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, locale: 'en', viewport: { width: 1280, height: 860 }, reducedMotion: 'reduce', ...options });
  page.setDefaultTimeout(Number(process.env.CONSOLE_TIMEOUT_MS ?? 120_000));
  page.on('pageerror', (error) => problems.push(error.stack));
  page.on('console', (message) => /Content.Security.Policy|Trusted/.test(message.text()) && problems.push(message.text()));
  page.on('request', (sent) => sent.url() === route || sent.url().replace(/^blob:/, '').startsWith(`${url}/`) || problems.push(`a request to ${sent.url()}`));
  page.on('dialog', (dialog) => problems.push(`a script has opened "${dialog.message()}"`));
  // The variable names folders, separated by colons, whose files replace those in keeld.
  for (const folder of process.env.CONSOLE_PAGES?.split(':') ?? []) {
    const pathOf = (wanted) => folder + new URL(wanted).pathname.slice('/console'.length);
    const isReplaced = (wanted) => wanted.pathname.startsWith('/console/') && existsSync(pathOf(wanted));
    await page.route(isReplaced, (sent) => sent.fulfill({ path: pathOf(sent.request().url()) }));
  }
  page.dialog = page.getByRole('dialog');
  page.button = (name, within = page) => within.getByRole('button', { name, exact: true }).first();
  page.click = (name, within) => page.button(name, within).click();
  page.follow = (name) => page.getByRole('link', { name }).first().click();
  page.see = (text, within = page) => within.getByText(text).filter({ visible: true }).first().waitFor();
  page.type = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
  // Replaces the text in the editor.
  page.edit = async (text) => {
    await page.locator('.editor textarea, .editor [contenteditable]').first().focus();
    await page.keyboard.press('Control+a');
    await page.keyboard.insertText(text);
    await page.waitForFunction((wanted) => document.querySelector('.CodeMirror').CodeMirror.getValue() === wanted, text);
  };
  page.row = (text) => page.getByRole('row').filter({ hasText: text });
  page.go = (to) => page.goto(`${url}/console#/${to}`);
  // Submits the dialog and waits until it has closed.
  page.confirm = async (name) => {
    const dialog = await page.dialog.elementHandle();
    await page.click(name, page.dialog);
    // The button that opened the dialog ignores clicks until the dialog is removed, which is later than it is hidden.
    await page.waitForFunction((element) => !element.isConnected, dialog);
  };
  page.logIn = async (name, password) => {
    await page.locator('[name=name]').fill(name);
    await page.locator('[name=password]').fill(password);
    await page.keyboard.press('Enter');
  };
  await (route.startsWith('file:') ? page.goto(route) : page.go(route));
  return page;
}

const closePages = () => Promise.all(browser.contexts().map((context) => context.close()));

export async function finish(exitCode = 0) {
  await browser.close();
  process.exit(exitCode);
}

// Runs the scenarios of the group that the arguments name. They build on each other, so the first failure ends the run.
export async function runScenarios(groups) {
  const [group, word = ''] = rest;
  for (const [name, scenario] of Object.entries(groups[group]).filter(([each]) => each.includes(word))) {
    const beganMs = Date.now();
    try {
      await scenario();
      await closePages();
      assert.deepEqual(problems, []);
      console.log(`  ok ${((Date.now() - beganMs) / 1000).toFixed(1).padStart(5)} s  ${name}`);
    } catch (error) {
      console.log(`FAILED ${name}: ${error.stack} ${problems.join('\n')}`);
      await finish(1);
    }
  }
  await finish();
}
