// The table of a job's vertices, or of the subtasks of the vertex that the route names.

/** @import { Column } from '../../ui/table.js' */
/** @import { Job, Page, Subtask, Vertex } from '../../types.js' */
import { h } from '../../lib/dom.js';
import { NONE, bytes, compact, elapsed, lag, percent, rate } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { linkWith, parameter, withParameters } from '../../lib/route.js';
import { badge, meter, when } from '../../ui/parts.js';
import { pager, table } from '../../ui/table.js';

const PAGE_ROWS = 50;

/** @param {Job} job */
export function vertices(job) {
  const chosen = job.vertices.find((vertex) => vertex.id === parameter('vertex'));
  if (chosen) return subtasks(job, chosen);
  const total = job.vertices.length;
  const page = Math.min(Math.max(0, parseInt(parameter('page')) || 0), Math.floor((total - 1) / PAGE_ROWS));
  const link = (/** @type {Vertex} */ { id, name }) =>
    h('a.name', { href: linkWith({ vertex: id, page: null }), title: name }, name);
  return [
    table('Vertices', job.vertices.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS), (vertex) => vertex.id, [
      ['Vertex', link, 'wide'],
      ['Status', (vertex) => badge(vertex.status)],
      ['Subtasks', (vertex) => vertex.parallelism, 'number extra'],
      ...measures(job),
      ['Skew', (vertex) => (vertex.skew ? `${vertex.skew.toFixed(1)}×` : NONE), 'number extra'],
    ]),
    pager({ total, page, size: PAGE_ROWS }),
  ];
}

/** @type {(job: Job, vertex: Vertex) => import('../../lib/dom.js').Child} */
function subtasks(job, vertex) {
  const answer = watch(withParameters(`/dashboard/jobs/${job.job.id}/vertices/${vertex.id}`, 'page'));
  return [
    h('p.trail', {}, h('a', { href: linkWith({ vertex: null, page: null }) }, 'All vertices'), ` / ${vertex.name}`),
    when(answer, (/** @type {Page<Subtask>} */ page) => [
      table('Subtasks', page.rows, (subtask) => subtask.index, [
        ['Subtask', (subtask) => subtask.index],
        ['Worker', (subtask) => subtask.worker ?? NONE, 'wide'],
        ['Status', (subtask) => badge(subtask.status)],
        ['Attempt', (subtask) => subtask.attempt, 'number extra'],
        ...measures(job),
        ['Duration', (subtask) => elapsed(subtask.started, subtask.ended), 'number extra'],
      ]),
      pager(page),
    ]),
  ];
}

/** @type {(name: 'busy' | 'backpressured') => Column<Vertex | Subtask>[1]} */
const share = (name) => ({ load }) => meter(load[name] / 100, percent(load[name]), name);

/** @type {(job: Job) => Column<Vertex | Subtask>[]} */
function measures({ job, isStream }) {
  /** @type {Column<Vertex | Subtask>[]} */
  const totals = [
    ['Rows in', (it) => compact(it.rowsIn), 'number extra'],
    ['Rows out', (it) => compact(it.rowsOut), 'number'],
  ];
  /** @type {Column<Vertex | Subtask>[]} */
  const rates = [
    ['Busy', share('busy'), 'extra'],
    ['Backpressured', share('backpressured'), 'extra'],
    ['Rate in', ({ load }) => rate(load.recordsIn), 'number extra'],
  ];
  /** @type {Column<Vertex | Subtask>[]} */
  const ofMode = isStream
    ? [['Watermark lag', ({ load }) => lag(load.watermark), 'number extra']]
    : [
      ['Read', (it) => bytes(it.bytesIn), 'number extra'],
      ['Spilled', (it) => bytes(it.bytesSpilled), 'number extra'],
    ];
  return [...(job.ended === null ? rates : []), ...totals, ...ofMode];
}
