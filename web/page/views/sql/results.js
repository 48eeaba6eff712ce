// The result of the last statement, as a table or a chart.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Column } from '../../ui/table.js' */
/** @import { Finding } from '../../types.js' */
/** @import { Result, Row, Run } from './query.js' */
import { h, redraw } from '../../lib/dom.js';
import { count, cut, duration, plural } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { parameter } from '../../lib/route.js';
import { button, empty, failure, notice, sentence, tabs } from '../../ui/parts.js';
import { pager, table } from '../../ui/table.js';
import { chart } from './chart.js';
import { downloadCsv } from './csv.js';
import { ROWS_MAX, query } from './query.js';

const PAGE_ROWS = 100;
const CELL_CHARS = 500;
/** A query without rows after this long shows what `thalweg why` warns of. */
const SLOW_MS = 2000;

/** @type {WeakMap<Result, number>} The page of each result that is shown. */
const pages = new WeakMap();

export function resultsView() {
  const { run } = query;
  const result = run?.result;
  const hasRows = result?.hasContent && result.rows.length > 0;
  const download = () => result && downloadCsv([result.columns.map(({ name }) => name), ...result.rows]);
  return h('section.panel.results', { 'aria-label': 'Result' },
    h('header', {},
      tabs('Result', 'show', { '': 'Table', chart: 'Chart' }, parameter('show')),
      h('div.actions', {},
        run && h('span.aside', {}, summary(run)),
        result?.job && h('a', { href: `#/jobs/${result.job}` }, 'Job'),
        button('Download CSV', download, { disabled: !hasRows }))),
    result?.isFull &&
      notice('warning', `The query was stopped after ${count(ROWS_MAX)} rows. Insert a larger result into a table.`),
    [...(run?.warnings ?? [])].map((text) => notice('warning', text)),
    body(run));
}

/** @param {Run} run */
function summary({ result, started, ended, stop }) {
  const state = ended === null ? 'Running' : stop.signal.aborted && 'Stopped';
  const rows = result.hasContent && plural(result.rows.length, 'row');
  return [state, rows, duration((ended ?? Date.now()) - started)].filter(Boolean).join(' · ');
}

/** @param {Run | null} run */
function body(run) {
  if (!run) return empty('No result yet', 'Ctrl+Enter runs the script, or the selection. Ctrl+Space completes.');
  const { result, ended, error, stop } = run;
  if (result.hasContent && result.rows.length > 0) return parameter('show') === 'chart' ? chart(result) : rows(result);
  if (ended === null) return empty('Running…', result.job && (warning(run) ?? 'Rows appear as they arrive.'));
  if (error) return empty('No result', 'The statement has failed.');
  if (stop.signal.aborted) return empty('No result', 'The statement was stopped.');
  return result.hasContent ? empty('No rows') : empty('Done', 'The statement has succeeded.');
}

/** @param {Run} run */
function warning({ result, started }) {
  if (Date.now() - started < SLOW_MS) return null;
  /** @type {Finding[]} */
  const findings = watch(`/jobs/${result.job}/why`).data?.findings ?? [];
  const found = findings.find(({ level }) => level !== 'note');
  return found && sentence([found.cause, found.advice].filter(Boolean).join(' '));
}

/** @param {Result} result */
function rows(result) {
  const total = result.rows.length;
  const page = Math.min(pages.get(result) ?? 0, Math.floor((total - 1) / PAGE_ROWS));
  // A single value, such as the plan of `EXPLAIN`, is shown whole.
  const chars = total === 1 && result.columns.length === 1 ? Infinity : CELL_CHARS;
  const value = (/** @type {string | null} */ text) => (text === null ? h('em', {}, 'NULL') : cut(text, chars));
  /** @type {Column<Row>[]} */
  const columns = result.columns.map(({ name }, at) =>
    [name, (row) => value(row[at]), result.isNumber(at) ? 'number' : '']);
  const turn = (/** @type {number} */ to) => {
    pages.set(result, to);
    redraw();
  };
  return [
    table('Rows', result.rows.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS), (_, at) => at, columns),
    pager({ total, page, size: PAGE_ROWS }, turn),
  ];
}

/** @returns {Child} */
export const errorView = () =>
  h('div', { role: 'alert' }, query.run?.error && notice('bad', failure(query.run.error.message)));
