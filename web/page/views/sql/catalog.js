// The tree of catalogs, databases and tables, with a table's columns, partitions and sample rows.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Answer } from '../../lib/live.js' */
import { h, redraw } from '../../lib/dom.js';
import { count } from '../../lib/format.js';
import { quoteName } from '../../lib/sql.js';
import { button, panel, sentence } from '../../ui/parts.js';
import { insert } from './editor.js';
import { rowsOf } from './gateway.js';
import { runScript } from './query.js';

const LISTED_MAX = 500;
const SAMPLE_ROWS = 20;

/** @type {Map<string, Answer<string[][]> & { isStale?: boolean }>} By statement. */
const listings = new Map();
/** @type {Map<string, boolean>} Whether the user has opened or closed a branch. */
const opened = new Map();

export function refreshCatalog() {
  for (const listing of listings.values()) listing.isStale = true;
  redraw();
}

/** @type {(statement: string, show: (rows: string[][]) => Child) => Child} */
function listing(statement, show) {
  const { data, error, isStale } = listings.get(statement) ?? { isStale: true };
  if (isStale) {
    listings.set(statement, { data });
    rowsOf(statement)
      .then((rows) => listings.set(statement, { data: rows }), (cause) => listings.set(statement, { error: cause }))
      .then(redraw);
  }
  if (error) return h('p.bad', {}, sentence(error.message));
  return data ? show(data) : h('p.aside', {}, 'Loading…');
}

/** @type {(rows: string[][], none: string, item: (row: string[]) => Child) => Child} */
const items = (rows, none, item) => [
  rows.length === 0 && h('p.aside', {}, none),
  rows.slice(0, LISTED_MAX).map(item),
  rows.length > LISTED_MAX && h('p.aside', {}, `and ${count(rows.length - LISTED_MAX)} more`),
];

/** @type {(key: string, label: string, isOpenAtFirst: boolean, content: () => Child) => Child} */
function branch(key, label, isOpenAtFirst, content) {
  const open = opened.get(key) ?? isOpenAtFirst;
  const ontoggle = (/** @type {{ target: HTMLDetailsElement }} */ { target }) => {
    opened.set(key, target.open);
    redraw();
  };
  return h('details', { key, open, ontoggle }, h('summary', { title: label }, label), open && content());
}

export const catalogView = () =>
  panel('Catalog', button('Refresh', refreshCatalog, { class: 'quiet' }),
    h('div.tree', {}, listing('SHOW CATALOGS', (rows) => items(rows, 'No catalogs', ([name]) =>
      branch(quoteName(name), name, rows.length <= 3, () => databases(quoteName(name)))))));

const databases = (/** @type {string} */ catalog) =>
  listing(`SHOW DATABASES FROM ${catalog}`, (rows) => items(rows, 'No databases', ([name]) => {
    const path = `${catalog}.${quoteName(name)}`;
    return branch(path, name, rows.length === 1, () => tables(path));
  }));

const tables = (/** @type {string} */ database) =>
  listing(`SHOW TABLES FROM ${database}`, (rows) => items(rows, 'No tables', ([name]) => {
    const path = `${database}.${quoteName(name)}`;
    return branch(path, name, false, () => tableDetails(path));
  }));

/** @param {string} table */
const tableDetails = (table) => [
  listing(`DESCRIBE ${table}`, (rows) => items(rows, 'No columns', ([name, type]) =>
    h('div.line', {}, h('span', { title: name }, name), h('span.aside', { title: type }, type)))),
  branch(`${table} partitions`, 'Partitions', false, () =>
    listing(`SHOW PARTITIONS ${table}`, (rows) => items(rows, 'No partitions', ([name]) => h('p.id', {}, name)))),
  h('div.actions', {},
    button('Sample rows', () => runScript(`SELECT * FROM ${table} LIMIT ${SAMPLE_ROWS}`)),
    button('Insert name', () => insert(table))),
];
