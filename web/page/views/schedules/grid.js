// The grid of schedules by days.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Column } from '../../ui/table.js' */
/** @import { Page, ScheduleRow, Timing } from '../../types.js' */
import { now } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { NONE, dateTime, duration, plural, word } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { parameter, setParameters, withParameters } from '../../lib/route.js';
import { badge, button, heading, message, panel, tone, when } from '../../ui/parts.js';
import { noRows, pager, searchField, table } from '../../ui/table.js';

const DAY_MS = 86_400_000;
/** @type {Record<string, string>} A status must not be told by its colour alone. */
const MARKS = {
  FINISHED: '✓', FAILED: '✕', UPSTREAM_FAILED: '↑', RUNNING: '›', WAITING: '…', SKIPPED: '/', CANCELED: '–',
};
const weekday = new Intl.DateTimeFormat('en', { weekday: 'short', timeZone: 'UTC' });

/** @param {Timing} timing */
export function timingText({ cron, every, after = [] }) {
  const parts = [cron, every && `every ${every}`, after.length > 0 && `after ${after.join(', ')}`];
  return parts.filter(Boolean).join(', ') || 'when data arrives';
}

export function gridView() {
  const back = Math.min(1000, Math.max(0, parseInt(parameter('back')) || 0));
  const answer = watch(withParameters('/dashboard/schedules', 'page', 'search'));
  const dates = shownDates(answer.data?.rows ?? [], back);
  const tools = [
    searchField('Search schedules'),
    button('Earlier', () => setParameters({ back: back + 1 })),
    button('Later', () => setParameters({ back: back - 1 }), { disabled: back === 0 }),
  ];
  return [
    heading('Schedules'),
    panel('Runs by day', tools, when(answer, (page) => grid(page, dates))),
  ];
}

/** @type {(rows: ScheduleRow[], back: number) => string[]} */
function shownDates(rows, back) {
  const today = Date.parse(dateTime(now()).slice(0, 10));
  const date = (/** @type {number} */ time) => new Date(time).toISOString().slice(0, 10);
  // In a schedule's time zone it may be tomorrow already.
  const last = rows.some((row) => row.days[date(today + DAY_MS)]) ? today + DAY_MS : today;
  const days = innerWidth < 1000 ? 5 : innerWidth < 1300 ? 14 : 21;
  return Array.from({ length: days }, (_, at) => date(last - ((back + 1) * days - 1 - at) * DAY_MS));
}

/** @type {(page: Page<ScheduleRow>, dates: string[]) => Child} */
function grid(page, dates) {
  if (page.total === 0) return noRows('No schedules', message('Add one with `thalweg schedule add`.'));
  /** @type {Column<ScheduleRow>[]} */
  const days = dates.map((date) => [
    h('span', { title: date }, h('small', {}, weekday.format(Date.parse(date))), Number(date.slice(8))),
    (row) => cell(row, date),
    'day',
  ]);
  const name = (/** @type {ScheduleRow} */ row) => [
    h('a.name', { href: `#/schedules/${row.name}` }, row.name),
    h('small', {}, [row.group, timingText(row)].filter(Boolean).join(' · ')),
  ];
  const next = (/** @type {ScheduleRow} */ row) =>
    row.paused ? badge('PAUSED') : row.next ? `in ${duration(row.next - now())}` : NONE;
  const legend = Object.entries(MARKS).map(([status, mark]) =>
    h('span', {}, h('span.cell', { class: tone(status), 'aria-hidden': 'true' }, mark), word(status)));
  return [
    table('Runs by day', page.rows, (row) => row.name,
      [['Schedule', name, 'wide'], ...days, ['Next', next, 'number extra']]),
    h('div.footer', {}, h('span.legend', {}, legend), h('span.aside', {}, `${dates[0]} to ${dates.at(-1)}`)),
    pager(page),
  ];
}

/** @type {(row: ScheduleRow, date: string) => Child} */
function cell(row, date) {
  const day = row.days[date];
  if (!day) return h('span.cell.none');
  const status = day.upstream ? 'UPSTREAM_FAILED' : day.status;
  const outcome = day.upstream ? `Failed because of ${day.upstream}` : word(status);
  const label = `${row.name}, ${date}: ${outcome}${day.runs > 1 ? `, among ${plural(day.runs, 'run')}` : ''}`;
  const href = `#/schedules/${row.name}?run=${day.run}`;
  return [
    h('a.cell', { href, class: tone(status), title: label, 'aria-label': label }, MARKS[status]),
    day.duration !== null && h('small', { title: duration(day.duration) }, shortDuration(day.duration)),
  ];
}

/** Returns a text that fits below a cell, such as `12m`. */
const shortDuration = (/** @type {number} */ ms) => (ms < 1000 ? '<1s' : duration(ms).replace(/ (\w).*/, '$1'));
