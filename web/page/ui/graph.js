// Draws a directed graph at the positions that the JobManager has computed.

/** @import { Child, Props } from '../lib/dom.js' */
/** @import { Edge, Position } from '../types.js' */
import { h, redraw } from '../lib/dom.js';
import { button } from './parts.js';

/**
 * @typedef {{ position: Position, label: string, link: Props, content: Child }} Box
 * @typedef {{ width: number, height: number, gap: number }} Size Of a box, and between two columns.
 */

const ROW_GAP = 20;
const MARGIN = 16;
/** A graph that does not fit at this scale is scrolled. */
const FIT_SCALE_MIN = 0.7;
const FIT_SCALE_MAX = 1.1;

/** @type {{ label: string, scale: number | null }} The scale is `null` until the user zooms. */
let zoom = { label: '', scale: null };

/** @type {(label: string, boxes: Box[], edges: Edge[], size: Size) => Child} */
export function graph(label, boxes, edges, { width, height, gap }) {
  if (zoom.label !== label) zoom = { label, scale: null };
  const corners = boxes.map(({ position: [column, row] }) =>
    [MARGIN + column * (width + gap), MARGIN + row * (height + ROW_GAP)]);
  const right = Math.max(...corners.map(([x]) => x)) + width + MARGIN;
  const bottom = Math.max(...corners.map(([, y]) => y)) + height + MARGIN;

  const edge = (/** @type {Edge} */ { from, to, label: exchange }) => {
    const [x1, y1] = [corners[from][0] + width, corners[from][1] + height / 2];
    const [x2, y2] = [corners[to][0], corners[to][1] + height / 2];
    // It turns in the last gap, where the layout has kept no box.
    const turn = x2 - gap;
    const line = `M${x1} ${y1}H${turn}C${turn + gap / 2} ${y1} ${turn + gap / 2} ${y2} ${x2 - 6} ${y2}h6`;
    return h('g.edge', {},
      h('path', { d: `${line}m-6 -4l6 4l-6 4` }),
      exchange && h('text', { x: x1 + 6, y: y1 + (y2 < y1 ? 14 : -6) }, exchange.toLowerCase()));
  };
  const box = (/** @type {Box} */ { label: name, link, content }, /** @type {number} */ at) =>
    h('a.box', link, h('g', { transform: `translate(${corners[at]})` },
      h('title', {}, name), h('rect.frame', { width, height, rx: 8 }), content));

  const rem = (/** @type {number} */ scale) => `${(right * scale) / 16}rem`;
  const fitted = `clamp(${rem(FIT_SCALE_MIN)}, 100%, ${rem(FIT_SCALE_MAX)})`;
  const zoomBy = (/** @type {number} */ factor) => {
    const unit = parseFloat(getComputedStyle(document.documentElement).fontSize) / 16;
    const scale = (document.querySelector('.graph svg')?.clientWidth ?? right) / right / unit;
    zoom.scale = factor ? Math.min(2, Math.max(0.05, scale * factor)) : null;
    redraw();
  };
  const style = { width: zoom.scale ? rem(zoom.scale) : fitted };
  return h('div.graph', {},
    h('div.canvas', { key: label, ref: showFirstBox },
      h('svg', { viewBox: `0 0 ${right} ${bottom}`, role: 'group', 'aria-label': label, style },
        h('g', { 'aria-hidden': 'true' }, edges.map(edge)), h('g', {}, boxes.map(box)))),
    h('div.zoom', {},
      button('−', () => zoomBy(0.7), { 'aria-label': 'Zoom out' }),
      button('Fit', () => zoomBy(0)),
      button('+', () => zoomBy(1 / 0.7), { 'aria-label': 'Zoom in' })));
}

/** The top left corner of a large graph may be empty. */
function showFirstBox(/** @type {HTMLElement} */ canvas) {
  if (canvas.dataset.shown) return;
  canvas.dataset.shown = 'true';
  const box = (canvas.querySelector('[aria-current]') ?? canvas.querySelector('.box'))?.getBoundingClientRect();
  const view = canvas.getBoundingClientRect();
  if (!box) return;
  if (box.right > view.right) canvas.scrollLeft = box.left - view.left - MARGIN;
  if (box.bottom > view.bottom) canvas.scrollTop = box.top - view.top - MARGIN;
}
