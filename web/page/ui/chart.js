// A line chart. Its legend has the values under the pointer, or else the last ones.

/** @import { Child } from '../lib/dom.js' */
import { h, redraw } from '../lib/dom.js';
import { NONE } from '../lib/format.js';

/**
 * @typedef {object} Chart
 * @property {string} title
 * @property {number[]} xs In ascending order, and at least two.
 * @property {{ label: string, ys: (number | null)[], colour?: string }[]} lines
 * @property {(x: number) => string} formatX
 * @property {(y: number) => string} formatY
 * @property {number} [top] The end of the vertical axis, if it is fixed.
 */

/** @type {{ title: string, share: number } | null} */
let pointer = null;

/** Rounds away from 0 to a number whose half is round too. */
function round(/** @type {number} */ value) {
  const unit = 10 ** Math.floor(Math.log10(Math.abs(value) || 1));
  return Math.sign(value) * unit * ([1, 2, 3, 4, 6, 8].find((step) => step * unit >= Math.abs(value)) ?? 10);
}

/** @type {(chart: Chart) => Child} */
export function lineChart({ title, xs, lines, formatX, formatY, top }) {
  const values = lines.flatMap((line) => line.ys).filter((y) => y !== null);
  const low = round(values.reduce((least, y) => Math.min(least, y), 0));
  const high = top ?? (round(values.reduce((most, y) => Math.max(most, y), 0)) || (low ? 0 : 1));
  const [first, last] = [xs[0], xs[xs.length - 1]];
  const left = (/** @type {number} */ x) => ((100 * (x - first)) / (last - first || 1)).toFixed(2);
  const path = (/** @type {(number | null)[]} */ ys) =>
    ys.map((y, at) => {
      if (y === null) return '';
      const point = `${left(xs[at])} ${((100 * (high - y)) / (high - low)).toFixed(2)}`;
      if (ys[at - 1] != null) return `L${point}`;
      // A value between two gaps would be a line without length.
      return ys[at + 1] == null ? `M${point}m-0.4 0h0.8` : `M${point}`;
    }).join('');
  const pointed = pointer?.title === title ? first + pointer.share * (last - first) : null;
  const at = pointed === null ? xs.length - 1 : Math.max(0, xs.findLastIndex((x) => x <= pointed));

  const onpointermove = (/** @type {PointerEvent & { currentTarget: Element }} */ event) => {
    const area = event.currentTarget.getBoundingClientRect();
    pointer = { title, share: (event.clientX - area.left) / area.width };
    redraw();
  };
  const onpointerleave = () => {
    pointer = null;
    redraw();
  };
  const colour = (/** @type {number} */ line) => ({ color: `var(--${lines[line].colour ?? `line-${line}`})` });
  return h('figure.chart', { key: title },
    h('figcaption', {},
      h('strong', {}, title),
      pointed !== null && h('span', {}, formatX(xs[at])),
      lines.map(({ label, ys }, line) => h('span', {},
        h('i', { style: colour(line) }), `${label} `, h('b', {}, ys[at] === null ? NONE : formatY(ys[at]))))),
    h('div.y-axis', { 'aria-hidden': 'true' }, [high, (high + low) / 2, low].map((y) => h('span', {}, formatY(y)))),
    h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', onpointermove, onpointerleave },
      h('path.rules', { d: `M0 0H100M0 50H100M0 100H100${pointed === null ? '' : `M${left(xs[at])} 0V100`}` }),
      lines.map(({ ys }, line) => h('path', { d: path(ys), style: colour(line) }))),
    h('div.x-axis', { 'aria-hidden': 'true' }, [first, last].map((x) => h('span', {}, formatX(x)))));
}
