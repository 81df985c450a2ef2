// Opens every page of the navigation, and the further routes in the arguments, and reports the
// requests of each. tests/system/clients/growth_test.py measures what they cost.
import assert from 'node:assert/strict';
import { ask, finish, open, problems, rest } from './driver.mjs';

// Runs in the browser. A page has loaded when it waits for no reply and sends no further request.
async function recordRequests(route) {
  const requests = new Map();
  const pending = [];
  const [send, parse] = [window.fetch, Response.prototype.json];
  const track = (promise) => pending.push(promise) && promise;
  const go = (to) => new Promise((resolve) => {
    addEventListener('hashchange', resolve, { once: true });
    location.hash = `#/${to}`;
  });
  await go('nowhere'); // so that the page keeps nothing from the previous route
  window.fetch = (url, options) => {
    requests.set(url + options.body, [String(url).split('/v3/')[1], options.body]);
    return track(send(url, options));
  };
  Response.prototype.json = function json() {
    return track(parse.call(this));
  };
  await go(route);
  do {
    await Promise.allSettled(pending.splice(0));
    await new Promise((resolve) => setTimeout(resolve));
  } while (pending.length > 0);
  [window.fetch, Response.prototype.json] = [send, parse];
  return [...requests.values()];
}

const page = await open();
const links = page.getByRole('navigation', { name: 'Pages' }).getByRole('link');
await links.first().waitFor();
for (const route of [...(await links.evaluateAll((all) => all.map(({ hash }) => hash.slice(2)))), ...rest]) {
  await ask('record', route, await page.evaluate(recordRequests, route));
  assert.deepEqual([...problems, ...(await page.locator('.failure').allTextContents())], [], route);
}
await finish();
