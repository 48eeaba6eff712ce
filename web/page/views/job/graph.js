// A job's graph. The colour of a vertex shows whether it is busy or backpressured.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Job, Position, Vertex } from '../../types.js' */
import { h } from '../../lib/dom.js';
import { compact, lag, percent, rate, word } from '../../lib/format.js';
import { linkWith, parameter } from '../../lib/route.js';
import { graph } from '../../ui/graph.js';
import { empty, panel, tone } from '../../ui/parts.js';

/** The height has room for two lines of a name. */
const SIZE = { width: 232, height: 116, gap: 72 };
const LINE_HEIGHT = 16;
const LINES_MAX = 8;
const PADDING = 12;
const LINE_CHARS = 29;
/** Below this, skew is noise. */
const SKEW_MIN = 1.2;

/** @param {Job} job */
export function jobGraph({ job, vertices, edges, isStream }) {
  if (vertices.length === 0) return null;
  if (!vertices[0].position) {
    return panel('Graph', null, empty('The graph is too large to draw', 'The table below lists its vertices.'));
  }
  const growth = LINE_HEIGHT * Math.max(0, ...vertices.map(({ name }) => lines(name).length - 2));
  const size = { ...SIZE, height: SIZE.height + growth };
  const boxes = vertices.map((vertex) => ({
    position: /** @type {Position} */ (vertex.position),
    label: vertex.name,
    content: content(vertex, isStream, growth),
    link: {
      href: linkWith({ vertex: vertex.id, tab: null, page: null }),
      'aria-current': vertex.id === parameter('vertex') && 'true',
      class: tone(vertex.status),
      style: { '--busy-share': `${vertex.load.busy}%`, '--backpressured-share': `${vertex.load.backpressured}%` },
    },
  }));
  const legend = h('span.legend', {},
    h('span', {}, h('i.busy'), 'Busy'), h('span', {}, h('i.backpressured'), 'Backpressured'));
  return panel('Graph', job.ended === null && legend, graph(`Graph of job ${job.id}`, boxes, edges, size));
}

/** Breaks a name into lines. A very long one loses its middle, so that its source and its sink remain. */
function lines(/** @type {string} */ name) {
  const all = [];
  let rest = name;
  while (rest.length > LINE_CHARS) {
    const space = rest.lastIndexOf(' ', LINE_CHARS);
    const end = space > 0 ? space : LINE_CHARS;
    all.push(rest.slice(0, end));
    rest = rest.slice(end).trim();
  }
  all.push(rest);
  return all.length > LINES_MAX ? [...all.slice(0, LINES_MAX - 3), '…', ...all.slice(-2)] : all;
}

/** @type {(vertex: Vertex, isStream: boolean, growth: number) => Child} */
function content({ name, status, load, skew, parallelism, finished, rowsIn, rowsOut }, isStream, growth) {
  const [left, right] = [PADDING, SIZE.width - PADDING];
  /** @type {(y: number, start: string, end: string | false, kind?: string) => Child} */
  const row = (y, start, end, kind) =>
    [h('text', { x: left, y: y + growth, class: kind }, start), h('text.end', { x: right, y: y + growth }, end)];
  const bar = (/** @type {string} */ kind, /** @type {number} */ share) =>
    h('rect.bar', { class: kind, x: left, y: 101 + growth, height: 4, rx: 2, width: (right - left) * share });
  const runs = status === 'RUNNING';
  const isHeld = load.backpressured > load.busy;
  const use = isHeld ? `${percent(load.backpressured)} backpressured` : `${percent(load.busy)} busy`;
  const flow = runs
    ? `${rate(load.recordsIn)} → ${rate(load.recordsOut)}`
    : `${compact(rowsIn)} → ${compact(rowsOut)} rows`;
  return [
    lines(name).map((line, at) => h('text.title', { x: left, y: 22 + LINE_HEIGHT * at }, line)),
    row(58, flow, isStream ? `×${parallelism}` : `${finished}/${parallelism}`),
    row(75, load.watermark === null ? '' : `lag ${lag(load.watermark)}`,
      (skew ?? 0) >= SKEW_MIN && `skew ${skew?.toFixed(1)}×`),
    row(93, runs ? use : word(status), false, runs ? '' : 'status'),
    bar('track', 1),
    isStream && runs
      ? bar(isHeld ? 'backpressured' : 'busy', Math.max(load.busy, load.backpressured) / 100)
      : bar('done', finished / parallelism),
  ];
}
