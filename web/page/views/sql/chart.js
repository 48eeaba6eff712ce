// A result as a chart. The first column is the axis: numbers and times give lines, and anything else bars.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Column } from '../../ui/table.js' */
/** @import { Result, Row } from './query.js' */
import { h } from '../../lib/dom.js';
import { compact, count, cut, dateTime, plural } from '../../lib/format.js';
import { lineChart } from '../../ui/chart.js';
import { empty, meter } from '../../ui/parts.js';
import { table } from '../../ui/table.js';

const BARS_MAX = 50;
const MEASURES_MAX = 4;

/** @type {(text: string | null) => number | null} */
const numberOf = (text) => (Number.isFinite(parseFloat(text ?? '')) ? Number(text) : null);

/** Reads a date or a timestamp as UTC, so that `timeText` gives it back unchanged. */
const timeOf = (/** @type {string | null} */ text) =>
  Date.parse(text && text.length > 10 ? `${text.replace(' ', 'T')}Z` : (text ?? ''));
const timeText = (/** @type {number} */ time) => dateTime(time, 'UTC').replace(' 00:00:00', '');

/** @param {Result} result */
export function chart(result) {
  const measures = [...result.columns.keys()].filter((at) => at > 0 && result.isNumber(at)).slice(0, MEASURES_MAX);
  if (measures.length === 0) return empty('Nothing to chart', 'A chart needs a column for its axis, and then numbers.');
  return lines(result, measures) || bars(result, measures);
}

/** @type {(result: Result, measures: number[]) => Child} */
function lines(result, measures) {
  const { columns, rows } = result;
  const isTime = /^(DATE|TIMESTAMP)/.test(columns[0].logicalType.type);
  if (!isTime && !result.isNumber(0)) return null;
  const points = rows.map((row) => ({ x: isTime ? timeOf(row[0]) : (numberOf(row[0]) ?? NaN), row }))
    .filter(({ x }) => Number.isFinite(x))
    .sort((one, two) => one.x - two.x);
  return points.length > 1 && h('div.charts', {}, lineChart({
    title: `By ${columns[0].name}`,
    xs: points.map(({ x }) => x),
    lines: measures.map((at) => ({ label: columns[at].name, ys: points.map(({ row }) => numberOf(row[at])) })),
    formatX: isTime ? timeText : count,
    formatY: compact,
  }));
}

/** @type {(result: Result, measures: number[]) => Child} */
function bars({ columns, rows }, measures) {
  const shown = rows.slice(0, BARS_MAX);
  /** @type {Column<Row>[]} */
  const sized = measures.map((at) => {
    const size = (/** @type {Row} */ row) => Math.abs(numberOf(row[at]) ?? 0);
    const most = Math.max(...shown.map(size));
    const bar = (/** @type {Row} */ row) =>
      meter(size(row) / most, cut(row[at] ?? 'NULL', 14), row[at]?.startsWith('-') ? 'bad' : '');
    return [columns[at].name, bar, 'bars'];
  });
  return [
    table('Bars', shown, (_, at) => at, [[columns[0].name, (row) => cut(row[0] ?? 'NULL', 40)], ...sized]),
    rows.length > BARS_MAX && h('p.footer.aside', {}, `The first ${BARS_MAX} of ${plural(rows.length, 'row')}`),
  ];
}
