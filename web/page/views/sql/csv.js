// A result as a CSV file.

/** @import { Row } from './query.js' */

/** A spreadsheet takes a text that starts like this for a formula, even in quotes. */
const FORMULA = /^(\s*[=+\-@＝＋－＠]|[\t\r\n])/;
const NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;

/** NULL is an empty field, and an empty string is `""`. */
function field(/** @type {string | null} */ value) {
  if (value === null || NUMBER.test(value)) return value ?? '';
  return `"${FORMULA.test(value) ? "'" : ''}${value.replaceAll('"', '""')}"`;
}

/** @param {Row[]} rows With the header first. */
export function downloadCsv(rows) {
  const lines = rows.map((row) => `${row.map(field).join(',')}\r\n`);
  const href = URL.createObjectURL(new Blob(lines, { type: 'text/csv' }));
  Object.assign(document.createElement('a'), { href, download: 'result.csv' }).click();
  URL.revokeObjectURL(href);
}
