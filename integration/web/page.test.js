// Drives every view of the web page in Chromium, against a real quorum. The last test kills the leader.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync } from 'node:fs';
import { after, afterEach, before, describe, it } from 'node:test';

import { assertNoFaults, go, inspect, launch, logIn, openPage, press, see } from './browser.js';
import { startCluster, thalweg } from './cluster.js';
import { startProcess, stopProcesses, until } from './processes.js';
import { startProxy } from './proxy.js';
import { MARKUP, addWorkload, day, stream } from './workload.js';

let browser, cluster, jobs, leader, follower, page;

const follow = (name) => page.getByRole('link', { name, exact: true }).first().click();
const row = (text) => page.getByRole('row').filter({ hasText: text }).first();
const submit = async (name) => (await cluster.call('POST', '/sql/jobs', { name, script: stream() })).jobid;
const submitFailing = (name) =>
  cluster.call('POST', '/sql/jobs', { name, script: "SELECT CAST(x AS INT) FROM (VALUES ('1'), ('a')) t (x)" });

async function runSql(script) {
  await page.getByLabel('SQL script').fill(script);
  await page.keyboard.press('Control+Enter');
}

describe('the web page', () => {
  before(async () => {
    [browser, cluster] = await Promise.all([launch(), startCluster()]);
    jobs = await addWorkload(cluster);
    leader = await cluster.leader();
    follower = cluster.members.find((member) => member !== leader);
    page = await openPage(browser, leader.url);
    await logIn(page, cluster.token);
  });
  afterEach(() => assertNoFaults(page));
  after(() => Promise.all([browser?.close(), stopProcesses()]));

  it('logs in by a token that scripts cannot read, also at a follower', async () => {
    const other = await openPage(browser, follower.url);
    await other.getByLabel('Token').fill('wrong');
    await press(other, 'Log in');
    await see(other, 'The token is not known');
    await inspect(other, 'login');
    await logIn(other, cluster.token);
    const origins = new Set();
    other.on('request', (request) => origins.add(`${new URL(request.url()).origin}/`));
    await other.reload();
    await see(other, 'Revenue by category');
    assert.deepEqual([...origins], [follower.url]);
    assert.equal(await other.evaluate(() => document.cookie), '');
    await press(other, 'Log out');
    await other.getByLabel('Token').waitFor();
    assert.deepEqual(await other.context().cookies(), []);
    assertNoFaults(other, /status of 401/);
    await other.close();
  });

  it('shows the cluster, with markup in names as text', async () => {
    await row('Revenue by category').getByText(/[1-9].*\/s$/).waitFor();
    await row(new URL(leader.url).host).getByText('Leader').waitFor();
    const name = '<img src=x onerror=alert(3)>';
    await submitFailing(name);
    await see(page, name);
    // That job has only a typing error.
    assert.equal(await page.getByText(MARKUP).count(), 0);
    assert.equal(await page.locator('main :is(script, img)').count(), 0);
    await page.getByRole('cell', { name: 'default', exact: true }).waitFor();
    await inspect(page, 'overview');
    await follow('Workers');
    await until('two workers', async () => (await page.locator('tbody tr').count()) === 2);
    await inspect(page, 'workers');
  });

  it('searches the history, and shows a failure in its line of SQL', async () => {
    await follow('History');
    await row('Load sales').getByText('Finished').waitFor();
    await inspect(page, 'history');
    await page.getByRole('searchbox').pressSequentially('<SCRIPT>');
    await until('one match', async () => (await page.locator('tbody tr').count()) === 1);
    await follow(MARKUP);
    await follow('Exceptions');
    assert.equal(await page.locator('mark').textContent(), 'amuont');
    await inspect(page, 'failed-job');
    await go(page, `/jobs/${jobs.batch}`);
    await see(page, '100 %');
    await go(page, `/jobs/${'0'.repeat(32)}`);
    await see(page, 'Cannot show this');
    assertNoFaults(page, /status of 404/);
  });

  it('shows the runs of schedules, failed checks and what a run waits for', async () => {
    await follow('Schedules');
    await page.getByLabel(`orders, ${day(3)}: Finished`).waitFor();
    await page.getByLabel(`revenue, ${day(2)}: Failed because of orders`).waitFor();
    await page.locator('td.day small').getByText(/\ds$/).first().waitFor();
    await inspect(page, 'schedules');
    await follow(`partner-feed, ${day(1)}: Waiting`);
    await see(page, 'Waits for data');
    await page.goBack();
    await follow(`orders, ${day(2)}: Failed`);
    await page.locator('.notice pre').getByText(/7 +\| +-450/).waitFor();
    await page.getByLabel('Dependencies of orders').getByRole('link', { name: 'revenue' }).waitFor();
    await inspect(page, 'schedule');
  });

  it('reruns, backfills, triggers and pauses a schedule', async () => {
    await go(page, '/schedules');
    await follow(`orders, ${day(2)}: Failed`);
    await press(page, 'Rerun…');
    await see(page, 'This starts 1 run');
    await press(page, 'Rerun');
    await row('rerun').waitFor();
    await go(page, '/schedules/customers');
    await press(page, 'Backfill…');
    await page.getByLabel('First day').fill(day(7));
    await page.getByLabel('Last day').fill(day(6));
    await see(page, 'This starts 2 runs');
    await inspect(page, 'backfill');
    await press(page, 'Backfill');
    await row(day(7)).getByText('Finished').waitFor();
    for (const [action, outcome] of [['Trigger', 'has started'], ['Resume', 'is resumed'], ['Pause', 'is paused']]) {
      await press(page, `${action}…`);
      await press(page, action);
      await see(page, outcome);
    }
    await row('trigger').waitFor();
    await press(page, 'Dismiss');
  });

  it('shows a stream with its graph and all tabs', async () => {
    await go(page, `/jobs/${jobs.stream}`);
    await page.locator('.box').getByText(/^lag \d/).first().waitFor();
    await inspect(page, 'job');
    await page.locator('.box').last().press('Enter');
    await until('two subtasks', async () => (await page.getByLabel('Subtasks').locator('tbody tr').count()) === 2);
    const tabs = {
      Charts: 'Rows per second',
      Checkpoints: /\d completed/,
      Exceptions: 'No exceptions',
      Plan: 'INSERT INTO revenue',
      Options: 'execution.checkpointing.interval',
      Logs: /worker .*INFO/,
    };
    for (const [tab, text] of Object.entries(tabs)) {
      await follow(tab);
      await see(page, text);
      if (['Charts', 'Checkpoints', 'Logs'].includes(tab)) await inspect(page, `job-${tab.toLowerCase()}`);
    }
  });

  it('rescales, stops and cancels jobs', async () => {
    await go(page, `/jobs/${await submit('Second stream')}`);
    await press(page, 'Rescale…');
    await page.getByLabel('Parallelism, now 2').fill('1');
    await press(page, 'Rescale');
    await page.locator('.box').getByText('×1').last().waitFor();
    await until('the restart', async () => !(await page.locator('.box:not(.active)').count()));
    await press(page, 'Stop with a savepoint…');
    await press(page, 'Stop the job');
    await see(page, /Its savepoint is file:/);
    await go(page, `/jobs/${await submit('Third stream')}`);
    await see(page, 'Third stream');
    await press(page, 'Cancel…');
    await see(page, 'Its tasks stop at once');
    await press(page, 'Cancel the job');
    await page.locator('.heading').getByText('Canceled').waitFor();
    await press(page, 'Dismiss');
  });

  it('completes and runs SQL, and browses the catalog', async () => {
    await follow('SQL');
    await runSql('USE CATALOG thalweg');
    await see(page, 'The statement has succeeded');
    await page.getByLabel('SQL script').fill('SELECT region, SUM(amount) AS revenue\nFROM sa');
    await page.keyboard.type('l');
    await page.getByRole('option', { name: 'sales' }).waitFor();
    await page.keyboard.press('Tab');
    await page.keyboard.insertText('\nGROUP BY region -- one row each; no more\nORDER BY revenue DESC;');
    await press(page, 'Run');
    await row('north').getByText('19.50').waitFor();
    await page.locator('summary', { hasText: 'sales' }).last().click();
    await page.locator('summary', { hasText: 'Partitions' }).click();
    await see(page, 'dt=2026-12-02');
    await see(page, 'DECIMAL(8, 2)');
    await inspect(page, 'sql');
    await follow('Chart');
    await page.getByLabel('Bars').waitFor();
    await inspect(page, 'sql-chart');
    await follow('Table');
    await press(page, 'Sample rows');
    await row('2026-12-02').getByText('west').waitFor();
  });

  it('marks an error of SQL in place', async () => {
    await go(page, '/sql');
    await runSql("SET 'pipeline.name' = 'a;b';\n\n  SELECT 1, regoin FROM sales");
    await see(page, 'Line 3, column 13');
    assert.equal(await page.locator('.editor mark').textContent(), 'regoin');
    await inspect(page, 'sql-error');
    assertNoFaults(page, /status of 400/);
  });

  it('keeps the values of SQL as text, and downloads no formula', async () => {
    await go(page, '/sql');
    await runSql(`SELECT '${MARKUP}' AS \`=a\`, ' =1+1' AS b, 'x' || CHR(10) || '"y' AS c, -5 AS d,
      9007199254740993 AS e, CAST(NULL AS INT) AS f`);
    await row(MARKUP).waitFor();
    const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download CSV')]);
    const expected = `"'=a","b","c","d","e","f"\r\n"${MARKUP}","' =1+1","x\n""y",-5,9007199254740993,\r\n`;
    assert.equal(readFileSync(await download.path(), 'utf8'), expected);
  });

  it('shows the whole plan of EXPLAIN', async () => {
    await go(page, '/sql');
    await runSql(`EXPLAIN SELECT '${'x'.repeat(600)}' AS behind_the_text`);
    await page.locator('.results td').getByText('behind_the_text').waitFor();
  });

  it('streams an updating result of SQL, stops it, and submits a job', async () => {
    await go(page, '/sql');
    await runSql(`CREATE TEMPORARY TABLE dice (roll INT) WITH ('connector' = 'datagen', 'rows-per-second' = '200',
      'fields.roll.min' = '1', 'fields.roll.max' = '3');
      SELECT roll, COUNT(*) AS throws FROM dice GROUP BY roll`);
    await page.getByRole('cell', { name: /^\d{3}$/ }).first().waitFor();
    await see(page, 'Running · 3 rows');
    const job = (await page.getByRole('link', { name: 'Job', exact: true }).getAttribute('href')).slice(1);
    await press(page, 'Stop');
    await until('the cancellation', async () => (await cluster.call('GET', job)).state === 'CANCELED');
    await page.getByLabel('SQL script').fill('SELECT COUNT(*) FROM sales');
    await press(page, 'Submit as a job…');
    await page.getByLabel('Name').fill('From the editor');
    await press(page, 'Submit');
    await page.locator('.heading', { hasText: 'From the editor' }).getByText('Finished').waitFor();
  });

  it('gives the role read no buttons, and asks again when its token is revoked', async () => {
    const reader = await openPage(browser, `${leader.url}#/jobs/${jobs.stream}`);
    await logIn(reader, await cluster.createToken('viewer', 'read'));
    await see(reader, 'Revenue by category');
    assert.equal(await reader.locator('.heading button, a[href="#/sql"]').count(), 0);
    await go(reader, '/schedules/orders');
    await see(reader, 'Scheduled for');
    assert.equal(await reader.getByRole('button', { name: '…' }).count(), 0);
    await cluster.call('DELETE', '/tokens/viewer');
    await reader.getByLabel('Token').waitFor();
    assertNoFaults(reader, /status of 401/);
    await reader.close();
  });

  it('polls under the prefix of a proxy that lets no stream through', async () => {
    const proxied = await openPage(browser, await startProxy(follower.url));
    await logIn(proxied, cluster.token);
    assert.equal((await proxied.context().cookies())[0].path, '/some/prefix');
    await see(proxied, 'Polling');
    await submitFailing('Seen by polling');
    await see(proxied, 'Seen by polling');
    assertNoFaults(proxied);
    await proxied.close();
  });

  it('is served by a script in embedded mode', async () => {
    const args = ['sql', '-Dweb.embedded.port=0', '-e', stream()];
    const { child, match } = await startProcess(thalweg, args, /The web page is at (\S+)\n/, { cwd: cluster.folder });
    const embedded = await openPage(browser, match[1]);
    await see(embedded, 'read-only');
    await embedded.getByRole('link', { name: /INSERT INTO revenue/i }).click();
    await embedded.locator('.box').first().waitFor();
    assertNoFaults(embedded);
    await embedded.close();
    child.kill('SIGINT');
  });

  it('is served by TLS, with a cookie that needs TLS', async () => {
    const folder = mkdtempSync(`${cluster.folder}/tls-`);
    const certificates = new URL('../services/certificates.sh', import.meta.url).pathname;
    const tls = execFileSync(certificates, [folder], { encoding: 'utf8' }).trim().split('\n');
    const args = ['jobmanager', '--workers', '1', '-Drest.port=0', ...tls];
    const options = { cwd: folder, env: { ...process.env, XDG_STATE_HOME: folder } };
    const { child, match } = await startProcess(thalweg, args, /JobManager ready at (https\S+)\n/, options);
    const create = ['token', 'create', '--role', 'submit', '-m', match[1], ...tls];
    const [token] = /thalweg_\w+/.exec(execFileSync(thalweg, create, { ...options, encoding: 'utf8', stdio: 'pipe' }));
    const secure = await openPage(browser, match[1], { ignoreHTTPSErrors: true });
    await secure.evaluate(async (secret) => (await import('./page/lib/api.js')).logIn(secret), token);
    assert.ok((await secure.context().cookies())[0].secure);
    await go(secure, '/sql');
    await secure.getByLabel('SQL script').fill("SELECT 'by' || ' TLS'");
    await press(secure, 'Run');
    await see(secure, 'by TLS');
    await see(secure, 'Live');
    assertNoFaults(secure);
    await secure.close();
    child.kill('SIGTERM');
  });

  it('outlives the leader that has served it, without a reload', async () => {
    await go(page, '/');
    await row(new URL(leader.url).host).getByText('Leader').waitFor();
    await page.evaluate(() => (window.isFirstLoad = true));
    leader.child.kill('SIGKILL');
    await see(page, 'The page keeps trying');
    await row(new URL(leader.url).host).getByText('Unreachable').waitFor();
    await row('Revenue by category').getByText('Running').waitFor();
    await inspect(page, 'failover');
    await follow('SQL');
    await runSql("SELECT 'after the failover'");
    await see(page, 'The session has ended');
    await press(page, 'Run');
    await row('after the failover').waitFor();
    assert.ok(await page.evaluate(() => window.isFirstLoad));
    assertNoFaults(page, /net::ERR_|status of (503|410)/);
  });
});
