// Tables, with the search field and the pager of a long list.

/** @import { Child } from '../lib/dom.js' */
import { h } from '../lib/dom.js';
import { count } from '../lib/format.js';
import { parameter, setParameters } from '../lib/route.js';
import { button, empty } from './parts.js';

/**
 * A heading, the cell of a row, and classes: `number`, `wide` (takes the spare width) or `extra` (is left out
 * on a narrow screen).
 * @template T
 * @typedef {[heading: Child, cell: (row: T) => Child, classes?: string]} Column
 */

/**
 * @template T
 * @param {string} label
 * @param {T[]} rows
 * @param {(row: T, at: number) => string | number} key
 * @param {Column<T>[]} columns
 */
export function table(label, rows, key, columns) {
  const cells = (/** @type {T} */ row) => columns.map(([, cell, kind]) => h('td', { class: kind }, cell(row)));
  return h('div.scroll', { role: 'group', 'aria-label': label, tabindex: 0 },
    h('table', {},
      h('thead', {}, h('tr', {}, columns.map(([name, , kind]) => h('th', { class: kind, scope: 'col' }, name)))),
      h('tbody', {}, rows.map((row, at) => h('tr', { key: key(row, at) }, cells(row))))));
}

/** @param {string} label */
export const searchField = (label) =>
  h('input', {
    type: 'search',
    placeholder: label,
    'aria-label': label,
    value: parameter('search'),
    oninput: (/** @type {{ target: HTMLInputElement }} */ { target }) =>
      setParameters({ search: target.value, page: null }),
  });

/**
 * The empty state of a list that can be searched.
 * @type {(title: string, ...hint: Child[]) => Child}
 */
export const noRows = (title, ...hint) =>
  parameter('search') ? empty('No match', `Nothing contains “${parameter('search')}”.`) : empty(title, hint);

/** @type {(page: { total: number, page: number, size: number }, turn?: (page: number) => void) => Child} */
export function pager({ total, page, size }, turn) {
  turn ??= (to) => setParameters({ page: to });
  const end = Math.min(total, (page + 1) * size);
  return total > size && h('div.pager', {},
    h('span', {}, `${count(page * size + 1)}–${count(end)} of ${count(total)}`),
    button('Previous', () => turn(page - 1), { disabled: page === 0 }),
    button('Next', () => turn(page + 1), { disabled: end === total }));
}
