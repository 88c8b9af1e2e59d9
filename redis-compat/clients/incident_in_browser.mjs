// Reads an incident from a node's page in Chromium, for incident_test.py, which says what has happened.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';

const { chromium } = createRequire(`${process.env.QUORATE_TEST_MODULES}/`)('playwright-core');
const { url, events, names, nodes, pausedProcess } = JSON.parse(process.env.QUORATE_TEST_PAGE);

const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
const browser = await chromium.launch({ executablePath });
try {
  const page = await browser.newPage({ timezoneId: 'UTC', viewport: { width: 1280, height: 900 } });
  const complaints = [];
  page.on('pageerror', (error) => complaints.push(error.message));
  const find = (selector, hasText) => page.locator(selector, { hasText }).first();
  await page.goto(url);
  await find('#events + button').click();

  for (const { text, fromMs, untilMs } of events) {
    const time = (await find('#events tr', text).locator('td').nth(1).innerText()).match(/\d\d:\d\d:\d\d/)[0];
    const seconds = Array.from({ length: Math.ceil((untilMs - fromMs) / 1000) + 1 }, (_, i) => new Date(fromMs + i * 1000));
    assert.ok(seconds.some((second) => second.toISOString().includes(time)), `"${text}" has the time ${time}`);
  }
  for (const [selector, text] of names) await find(selector, text).waitFor();
  assert.equal(await page.locator('main img, main b').count(), 0, 'a name has become markup');
  await page.waitForFunction((count) => document.querySelectorAll('#nodes tbody tr').length === count, nodes);
  await page.waitForFunction(() => {
    const chart = Chart.getChart('load');
    return chart?.marks.some((event) => event.kind === 'election') && chart.data.datasets.length > 5 &&
      chart.data.datasets[0].data.some(({ y }) => y > 0);
  });
  await find('#prefixes button', 'count:').click();
  await find('#prefixes', 'Within count:').waitFor();

  if (pausedProcess) {
    process.kill(pausedProcess, 'SIGSTOP');
    try {
      await find('#clients + button').click();
      for (const id of ['state', 'events', 'charts', 'clients']) await find(`#${id}-panel .lacking`, 'has not responded').waitFor();
      assert.equal(await page.locator('#nodes tbody tr').count(), nodes);
    } finally {
      process.kill(pausedProcess, 'SIGCONT');
    }
    await page.waitForFunction(() => document.querySelectorAll('.lacking:not(:empty)').length === 0);
  }
  assert.deepEqual(complaints, []);
} finally {
  await browser.close();
}
