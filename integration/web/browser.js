// Opens pages in a headless Chromium, and notes what goes wrong in them.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';

import { cache, tool } from './tools.js';

const SCREENSHOTS = `${cache}/web-screenshots`;
const SOURCES = new URL('../../web/page/', import.meta.url).pathname;

export function launch() {
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  // Grey edges of letters make smaller screenshots.
  return tool('playwright-core').chromium.launch({ executablePath, args: ['--disable-lcd-text'] });
}

/** Returns a page with `faults`: its console errors, exceptions and alerts. */
export async function openPage(browser, url, options) {
  const context = await browser.newContext({ viewport: { width: 1360, height: 850 }, timezoneId: 'UTC', ...options });
  context.setDefaultTimeout(30_000);
  if (process.env.THALWEG_WEB_SOURCES) {
    await context.route('**/page/**', (route) =>
      route.fulfill({ path: SOURCES + route.request().url().split('/page/')[1] }));
  }
  const page = Object.assign(await context.newPage(), { faults: [] });
  page.on('console', (line) => line.type() === 'error' && page.faults.push(`${line.text()} ${line.location().url}`));
  page.on('pageerror', (error) => page.faults.push(error.stack));
  page.on('dialog', (dialog) => page.faults.push(`alert: ${dialog.message()}`) && dialog.dismiss());
  await page.goto(url);
  return page;
}

export async function logIn(page, token) {
  await page.getByLabel('Token').fill(token);
  await page.keyboard.press('Enter');
  await page.getByRole('navigation', { name: 'Sections' }).waitFor();
}

export const go = (page, route) => page.evaluate((hash) => (location.hash = hash), route);
export const see = (page, text) => page.getByText(text).first().waitFor();
export const press = (page, name) => page.getByRole('button', { name, exact: true }).last().click();

/** Fails for any fault but those that match `expected`. Chromium reports every failed request as one. */
export function assertNoFaults(page, expected = /$^/) {
  assert.deepEqual(page.faults.splice(0).filter((fault) => !expected.test(fault)), []);
}

/** Runs axe in both themes, checks that a narrow screen needs no scrolling sideways, and takes screenshots. */
export async function inspect(page, name) {
  mkdirSync(SCREENSHOTS, { recursive: true });
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  if (!(await page.evaluate('!!window.axe'))) await page.evaluate(tool('axe-core').source);
  const wide = page.viewportSize();
  for (const [colorScheme, viewport] of [['dark', { width: 400, height: 800 }], ['light', wide]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(viewport);
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await page.screenshot({ path: `${SCREENSHOTS}/${name}-${colorScheme}.png`, fullPage: true, caret: 'initial' });
    const { violations } = await page.evaluate('axe.run({ resultTypes: ["violations"], preload: false })');
    const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
    assert.deepEqual(serious.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html}`)), [], name);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  }
}
