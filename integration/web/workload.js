// The jobs and schedules that the tests look at.

import { until } from './processes.js';

export const MARKUP = '<script>alert(1)</script><img src=x onerror=alert(2)>';

const nexmark = (table, start) => `('connector' = 'nexmark', 'table' = '${table}', 'first-event.rate' = '2000',
  'max-emit-speed' = 'false', 'base-time' = '${start.toISOString().slice(0, 19).replace('T', ' ')}')`;

// Both tables need the same start: a second apart, no bid matches its auction.
export const stream = (start = new Date()) => `
SET 'execution.checkpointing.interval' = '3 s';
SET 'parallelism.default' = '2';
CREATE TEMPORARY TABLE bid (auction BIGINT, price BIGINT, \`dateTime\` TIMESTAMP(3),
  WATERMARK FOR \`dateTime\` AS \`dateTime\` - INTERVAL '1' SECOND)
WITH ${nexmark('bid', start)};
CREATE TEMPORARY TABLE auction (id BIGINT, category BIGINT, \`dateTime\` TIMESTAMP(3),
  WATERMARK FOR \`dateTime\` AS \`dateTime\` - INTERVAL '1' SECOND)
WITH ${nexmark('auction', start)};
CREATE TEMPORARY TABLE revenue (category BIGINT, bids BIGINT, revenue BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO revenue
SELECT a.category, COUNT(*), SUM(b.price)
FROM bid b JOIN auction a
  ON b.auction = a.id AND b.\`dateTime\` BETWEEN a.\`dateTime\` AND a.\`dateTime\` + INTERVAL '5' SECOND
GROUP BY a.category;`;

const SINK = `CREATE TEMPORARY TABLE sink (id INT, amount INT) WITH ('connector' = 'blackhole');`;

/** Returns the UTC date of `days` ago. */
export const day = (days) => new Date(Date.now() - days * 86_400_000).toISOString().slice(0, 10);

export async function addWorkload({ call, folder }) {
  const submit = async (name, script) => (await call('POST', '/sql/jobs', { name, script })).jobid;
  const finish = (job) => call('GET', `/jobs/${job}/wait`).then(() => job);
  const jobs = {
    stream: await submit('Revenue by category', stream()),
    misspelt: await finish(await submit(MARKUP, `${SINK}
INSERT INTO sink
SELECT id,
  amuont
FROM (VALUES (1, 2)) AS t (id, amount)`)),
    batch: await finish(await submit('Load sales', `
      USE CATALOG thalweg;
      CREATE TABLE sales (region STRING, amount DECIMAL(8, 2), dt STRING) PARTITIONED BY (dt)
      WITH ('connector' = 'filesystem', 'path' = '${folder}/sales', 'format' = 'csv');
      INSERT INTO sales
      VALUES ('north', 19.50, '2026-12-01'), ('south', 5.00, '2026-12-01'), ('west', 7.25, '2026-12-02')`)),
  };
  const copy = `${SINK}\nINSERT INTO sink VALUES (1, 1);`;
  const checked = `${SINK}
INSERT INTO sink
  CONSTRAINT positive CHECK (amount > 0)
SELECT 7, IF('\${scheduled.date}' = '${day(2)}', -450, 1);`;
  const when = [{ kind: 'exists', path: `${folder}/in/_SUCCESS` }];
  // Paused, so that no run starts by the clock during the tests.
  await call('PATCH', '/schedules', { group: 'nightly', paused: true, schedules: [
    { name: 'orders', cron: '0 2 * * *', script: checked },
    { name: 'customers', cron: '30 1 * * *', script: copy },
    { name: 'revenue', after: ['orders', 'customers'], script: copy },
    { name: 'partner-feed', cron: '0 4 * * *', script: copy, when },
  ] });
  for (const [name, days] of [['orders', 5], ['customers', 5], ['revenue', 5], ['partner-feed', 1]]) {
    await call('POST', `/schedules/${name}/backfill`, { from: day(days), to: day(1), concurrency: 5 });
  }
  await until('the backfill', async () => (await call('GET', '/schedules/orders')).running === 0);
  return jobs;
}
