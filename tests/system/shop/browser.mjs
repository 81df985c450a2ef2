// Uses the shop's pages as a customer and as a clerk. haproxy_test.py runs it, and kills Keel's leader on request.
//   node browser.mjs CHROMIUM URL CLERK_PASSWORD [SCREENSHOT_FOLDER]
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { chromium } from 'playwright-core';

const [executablePath, url, clerkPassword, screenshots] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'], timeout: 300_000 });
const problems = [];

async function open(options, path = '') {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, reducedMotion: 'reduce', ...options });
  page.setDefaultTimeout(180_000);
  page.on('pageerror', (error) => problems.push(error.message));
  page.on('console', (message) => message.text().includes('Content Security Policy') && problems.push(message.text()));
  page.on('request', (request) => request.url().startsWith(url) || problems.push(`a request to ${request.url()}`));
  page.press = (name) => page.getByRole('button', { name, exact: true }).click();
  page.follow = (name) => page.getByRole('link', { name }).first().click();
  page.see = (text) => page.getByText(text).first().waitFor();
  page.hasStatus = (text) => page.getByRole('status').getByText(text, { exact: true }).waitFor();
  page.fillIn = async (name, password) => {
    await page.fill('[name=name]', name);
    await page.fill('[name=password]', password);
  };
  page.check = async (name) => {
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url()} is wider than the screen`);
    await page.evaluate(() => (document.querySelector('#notice').hidden = true));
    if (screenshots && name) await page.screenshot({ path: `${screenshots}/${name}.png` });
  };
  await page.goto(url + path);
  return page;
}

async function killLeader() {
  console.log('kill the leader');
  await once(process.stdin, 'data');
}

const customer = await open({ locale: 'en', viewport: { width: 1120, height: 760 } });
await customer.follow('Log in');
await customer.fillIn('ann', 'a long password');
await customer.press('Create an account');
await customer.press('Log out ann');
await customer.follow('Log in');
await customer.fillIn('ann', 'a wrong password');
await customer.press('Log in');
await customer.see('The name or the password is wrong.');
await customer.fillIn('ann', 'a long password');
await customer.press('Log in');
await customer.see('Log out ann');
// Two clicks at the same moment must both count.
await customer.evaluate(() => ['teapot', 'tea'].forEach((item) => document.querySelector(`#item-${item} button`).click()));
await customer.see('Green tea is in your cart.');
await customer.locator('.count').getByText('2').waitFor();
// The picture is a drawing, because not every machine has a font with emoji.
await customer.locator('#item-teapot img').evaluate((image) => image.decode());
await customer.check('goods');
await customer.follow('Cart');
await customer.press('Place the order');
await customer.hasStatus('Waiting for payment');
await customer.selectOption('select', 'bad');
await customer.press('Pay $40.50');
await customer.hasStatus('Refused by the bank');
await customer.selectOption('select', 'slow');
await killLeader();
await customer.press('Pay $40.50');
await customer.hasStatus('Paid');
const orderId = customer.url().split('/').pop();

// The clerk refunds the order, and the customer's page follows by itself.
const clerk = await open({ locale: 'en', viewport: { width: 1120, height: 900 } }, '/operator.html');
await clerk.fillIn('clerk', clerkPassword);
await clerk.press('Log in');
await clerk.locator('#events').getByText('(leader)').waitFor();
await clerk.locator('.chip.leader').getByText(/process \d+/).first().waitFor();
await clerk.check();
await clerk.fill('[name=order]', orderId);
await clerk.press('Refund an order');
await customer.hasStatus('Refunded');
await customer.follow('Orders');
await customer.see('$40.50');

// Markup in an article is shown as text.
const markup = '<img src=x onerror="alert(1)">';
await clerk.goto(`${url}/#/edit`);
await clerk.fill('[name=title]', markup);
await clerk.fill('[name=text]', 'The first draft.');
await clerk.press('Publish');
await clerk.follow('Edit');
await clerk.fill('[name=text]', 'The second draft.');
await clerk.press('Publish');
await customer.follow('Articles');
await customer.follow(markup);
await customer.see('The second draft.');
await customer.press('Earlier versions');
await customer.getByText('Version 1').click();
await customer.see('The first draft.');
await Promise.all([customer.close(), clerk.close()]);

const phone = await open({ locale: 'zh-CN', viewport: { width: 360, height: 640 }, deviceScaleFactor: 1.5, isMobile: true });
await phone.follow('登录');
await phone.fillIn('ann', 'a long password');
await phone.press('登录');
await phone.see('退出 ann');
await phone.click('#item-lantern button');
await phone.see('纸灯笼已加入购物车。');
await phone.evaluate(() => scrollTo(0, 0));
await phone.check('phone-goods');
await phone.follow('购物车');
await phone.press('加一件');
await phone.see('$36.00');
await phone.check('phone-cart');
await phone.press('提交订单');
await phone.press('支付 $36.00');
await phone.hasStatus('已支付');
await phone.check('phone-order');
await phone.follow('文章');
await phone.follow('怎样泡绿茶');
await phone.see('第二泡往往最好');
await phone.press('English');
await phone.see('Log out ann');

await browser.close();
assert.deepEqual(problems, []);
process.exit(0);
