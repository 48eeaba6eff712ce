// Runs the statements of a script one after another, and keeps the result of the last one.

/** @import { Change, ResultColumn } from './gateway.js' */
import { ApiError, call } from '../../lib/api.js';
import { redraw } from '../../lib/dom.js';
import { messageOf } from '../../lib/format.js';
import { statements } from '../../lib/sql.js';
import { execute } from './gateway.js';
import { redeclaring } from './redeclare.js';

export const ROWS_MAX = 50_000;
const WARNINGS_MAX = 100;
const WARNINGS_POLL_MS = 10_000;
const NUMBERS = ['TINYINT', 'SMALLINT', 'INTEGER', 'BIGINT', 'FLOAT', 'DOUBLE', 'DECIMAL'];

/** @typedef {(string | null)[]} Row */

/** The rows that a query has returned so far, with its updates and deletions applied. */
export class Result {
  /** @type {ResultColumn[]} */
  columns = [];
  /** @type {Set<{ row: Row }>} */
  #entries = new Set();
  /** @type {Map<string, { row: Row }[]>} The entries by their values. */
  #index = new Map();
  /** @type {{ row: Row } | undefined} An update keeps the place of the row that it replaces. */
  #replaced;
  /** @type {Row[] | null} */
  #rows = null;
  job = '';
  hasContent = false;

  get rows() {
    return (this.#rows ??= [...this.#entries].map(({ row }) => row));
  }

  get isFull() {
    return this.#entries.size >= ROWS_MAX;
  }

  /** @param {number} column */
  isNumber(column) {
    return NUMBERS.includes(this.columns[column].logicalType.type);
  }

  /** @param {Change} change */
  apply({ kind, fields: row }) {
    const key = JSON.stringify(row);
    const equal = this.#index.get(key) ?? [];
    const replaced = this.#replaced;
    this.#rows = null;
    this.#replaced = undefined;
    if (replaced && kind !== 'UPDATE_AFTER') this.#entries.delete(replaced);
    if (kind === 'UPDATE_BEFORE') {
      this.#replaced = equal.pop();
    } else if (kind === 'DELETE') {
      const deleted = equal.pop();
      if (deleted) this.#entries.delete(deleted);
    } else {
      const entry = Object.assign((kind === 'UPDATE_AFTER' && replaced) || {}, { row });
      this.#entries.add(entry);
      equal.push(entry);
    }
    if (equal.length > 0) this.#index.set(key, equal);
    else this.#index.delete(key);
  }
}

/**
 * @typedef {object} Run
 * @property {Result} result
 * @property {Set<string>} warnings Of all statements.
 * @property {number} started
 * @property {number | null} ended
 * @property {AbortController} stop
 * @property {{ message: string, offset: number } | null} error With its place in the script, or -1.
 */

/** @type {{ run: Run | null }} */
export const query = { run: null };

/**
 * Runs the part of `script` from `from` to `to`, up to the first error.
 * @type {(script: string, from?: number, to?: number) => Promise<void>}
 */
export async function runScript(script, from = 0, to = script.length) {
  const all = statements(script.slice(from, to));
  if (all.length === 0) return;
  query.run?.stop.abort();
  /** @type {Run} */
  const run = {
    result: new Result(), warnings: new Set(), started: Date.now(), ended: null,
    stop: new AbortController(), error: null,
  };
  query.run = run;
  redraw();
  /** @type {Set<string>} */
  const declared = new Set();
  for (const { text, start } of all) {
    if (run.stop.signal.aborted) break;
    run.result = new Result();
    // With the lines and columns before it, the positions in errors are those of the editor.
    const before = script.slice(0, from + start).split('\n');
    const padded = '\n'.repeat(before.length - 1) + ' '.repeat([...before[before.length - 1]].length) + text;
    const polling = setInterval(() => readWarnings(run), WARNINGS_POLL_MS);
    try {
      await redeclaring(text, declared, () => execute(padded, (page) => accept(run, page), run.stop.signal));
    } catch (error) {
      if (!run.stop.signal.aborted) run.error = locate(error, script);
      break;
    } finally {
      clearInterval(polling);
      readWarnings(run);
    }
  }
  run.ended = Date.now();
  redraw();
}

/** @param {Run} run */
async function readWarnings(run) {
  if (!run.result.job) return;
  // The statement itself reports a cluster that is out of reach.
  const found = await call('GET', `/jobs/${run.result.job}/warnings`).catch(() => null);
  addWarnings(run, found?.tasks);
  redraw();
}

/** @type {(run: Run, texts?: string[]) => void} */
function addWarnings({ warnings }, texts = []) {
  for (const text of texts) if (warnings.size < WARNINGS_MAX) warnings.add(text);
}

/** @type {(run: Run, page: import('./gateway.js').ResultPage) => boolean} */
function accept(run, { results, jobID = '', resultKind, warnings }) {
  if (!results) return true;
  const { result } = run;
  addWarnings(run, warnings);
  Object.assign(result, { columns: results.columns, job: jobID });
  result.hasContent = resultKind === 'SUCCESS_WITH_CONTENT';
  for (const change of results.data) if (!result.isFull) result.apply(change);
  redraw();
  return !result.isFull;
}

/** @type {(error: unknown, script: string) => { message: string, offset: number }} */
export function locate(error, script) {
  const { line, column } = (error instanceof ApiError && error.body) || {};
  if (!line || !column) return { message: messageOf(error), offset: -1 };
  const lines = script.split('\n');
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  const offset = start + [...(lines[line - 1] ?? '')].slice(0, column - 1).join('').length;
  const last = script.trimEnd().length - 1;
  return { message: `line ${line}, column ${column}: ${messageOf(error)}`, offset: Math.min(offset, last) };
}
