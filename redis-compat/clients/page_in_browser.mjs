// Looks at a node's page in Chromium, for watching_test.py, which says what must be there.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';

const { chromium } = createRequire(`${process.env.QUORATE_TEST_MODULES}/`)('playwright-core');
const { url, password, key, down } = JSON.parse(process.env.QUORATE_TEST_PAGE);

const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage({ httpCredentials: { username: '', password }, viewport: { width: 360, height: 740 } });
  const complaints = [];
  page.on('pageerror', (error) => complaints.push(error.message));
  page.on('console', (message) => message.type() === 'error' && complaints.push(message.text()));
  page.on('request', (request) => request.url().startsWith(url) || complaints.push(request.url()));
  await page.goto(url);
  const shows = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();

  await shows('#findings li:first-child', `Node ${down} is down`);
  await shows('#findings li:first-child code', 'CLUSTER FORGET');
  await shows('#summary', '16,384 of 16,384 lack copies');
  await shows('#summary', 'free of');
  await shows('#nodes tbody tr:first-child', `${down}dead`);
  await shows('#databases tbody tr:first-child', 'sharednoeviction');
  await shows('#largest tbody tr:first-child', key);
  await shows('#hotkeys tbody tr:first-child', key);
  await shows('#slowest tbody tr:first-child', 'EVAL for i = 1');
  await shows('#clients', '<b>worker</b>');
  await shows('#threads tr', 'shard-0');

  // By keyboard alone.
  for (let tabs = 0; await page.evaluate(() => document.activeElement.name) !== 'key'; ++tabs) {
    assert.ok(tabs < 40, 'the field for a key cannot be reached');
    await page.keyboard.press('Tab');
  }
  await page.keyboard.type(key);
  await page.keyboard.press('Enter');
  await shows('#why tr', 'coordinatorvalue');

  assert.equal(await page.locator('main img, main b').count(), 0, 'a name has become markup');
  await page.waitForFunction(() => Object.keys(Chart.instances).length === 5);
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'too wide for a phone');
  const background = async (colorScheme) => {
    await page.emulateMedia({ colorScheme });
    return page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  };
  assert.notEqual(await background('dark'), await background('light'));
  assert.deepEqual(complaints, []);
} finally {
  await browser.close();
}
