// A session of the SQL gateway, by Flink's protocol. It opens with the first statement, and again when the
// gateway has lost it.

import { ApiError, call, send } from '../../lib/api.js';

/**
 * @typedef {{ name: string, logicalType: { type: string } }} ResultColumn
 * @typedef {{ kind: string, fields: (string | null)[] }} Change
 * @typedef {{ nextResultUri?: string, jobID?: string, resultKind?: string, warnings?: string[],
 *   results?: { columns: ResultColumn[], data: Change[] } }} ResultPage
 */

/** The gateway closes an idle session after ten minutes by default. */
const HEARTBEAT_MS = 60_000;
const ENDED = ['session-closed', 'session-lost'];

/** @type {Promise<string> | null} The path of the session. */
let session = null;

/**
 * @template T
 * @param {(session: string) => Promise<T>} use
 */
async function inSession(use) {
  const opening = (session ??= call('POST', '/v4/sessions').then((it) => `/v4/sessions/${it.sessionHandle}`));
  const path = await opening.catch((error) => {
    session = null;
    throw error;
  });
  return use(path).catch((error) => {
    if (!(error instanceof ApiError && ENDED.includes(error.body?.code ?? ''))) throw error;
    if (session === opening) session = null;
    throw new Error('the session has ended, for instance with a change of leader, and with it its temporary ' +
      'tables and options. Run the statements again to start a new one');
  });
}

/** With this reason, an abort also cancels the job of an `INSERT` that is awaited. */
export const CANCEL = new DOMException('the statement was stopped', 'AbortError');

/**
 * Runs a statement, and closes it when it has ended, `signal` is aborted or `onPage` returns false.
 * @type {(statement: string, onPage: (page: ResultPage) => boolean, signal?: AbortSignal) => Promise<void>}
 */
export const execute = (statement, onPage, signal) =>
  inSession(async (path) => {
    const { operationHandle } = await call('POST', `${path}/statements`, { statement, awaitBounded: true });
    const operation = `${path}/operations/${operationHandle}`;
    try {
      /** @type {string | undefined} Plain text has the values as the shell prints them. */
      let next = `${operation}/result/0?rowFormat=PLAIN_TEXT`;
      while (next) {
        /** @type {ResultPage} */
        const page = await (await send('GET', next, { signal })).json();
        next = onPage(page) ? page.nextResultUri : undefined;
      }
    } finally {
      if (signal?.reason === CANCEL) await send('POST', `${operation}/cancel`).catch(() => {});
      // The gateway also closes what nobody reads, so a failure here changes nothing.
      await send('DELETE', `${operation}/close`).catch(() => {});
    }
  });

/** Returns all rows of a short result, as text. */
export async function rowsOf(/** @type {string} */ statement) {
  /** @type {string[][]} */
  const rows = [];
  await execute(statement, ({ results }) => {
    for (const { fields } of results?.data ?? []) rows.push(fields.map((field) => field ?? ''));
    return true;
  });
  return rows;
}

/** @type {(statement: string, position: number) => Promise<{ candidates: string[], start: number }>} */
export const complete = (statement, position) =>
  inSession((path) => call('POST', `${path}/complete-statement`, { statement, position }));

// The next statement reports a session that is lost.
setInterval(() => session?.then((path) => send('POST', `${path}/heartbeat`)).catch(() => {}), HEARTBEAT_MS);
addEventListener('pagehide', () => {
  session?.then((path) => send('DELETE', path, { keepalive: true })).catch(() => {});
  session = null;
});
