// Splits SQL into tokens, to colour it and to find the ends of statements. The JobManager does the parsing.

import { h } from './dom.js';

const KEYWORDS = new Set(`ADD ALL ALTER AND AS ASC BEGIN BETWEEN BY CASE CAST CATALOG CHECK CONSTRAINT CREATE CROSS
  DATABASE DELETE DESC DESCRIBE DESCRIPTOR DISTINCT DROP ELSE END EXCEPT EXECUTE EXISTS EXPLAIN FALSE FOR FROM FULL
  FUNCTION GROUP HAVING IF IN INNER INSERT INTERSECT INTERVAL INTO IS JOIN KEY LATERAL LEFT LIKE LIMIT MODEL NOT
  NULL OF ON OR ORDER OUTER OVER OVERWRITE PARTITION PARTITIONED PRIMARY RESET RIGHT SELECT SET SHOW STATEMENT TABLE
  TABLES TEMPORARY THEN TRUE UNION UNIQUE UPDATE USE USING VALUES VIEW WATERMARK WHEN WHERE WITH`.split(/\s+/));

const KINDS = {
  comment: /--.*|\/\*[^]*?(?:\*\/|$)/,
  string: /'[^']*'?|\$\$[^]*?(?:\$\$|$)/,
  quoted: /`[^`]*`?|"[^"]*"?/,
  word: /[\p{L}_][\p{L}\d_]*/u,
  literal: /\d+(?:\.\d+)?/,
  space: /\s+/,
  symbol: /[^]/,
};
const NAMES = Object.keys(KINDS);
const TOKEN = new RegExp(Object.values(KINDS).map((kind) => `(${kind.source})`).join('|'), 'gu');
/** Colouring a longer script would slow typing down. */
const COLOURED_CHARS_MAX = 50_000;

/** @param {string} sql */
function tokens(sql) {
  return [...sql.matchAll(TOKEN)].map(({ 0: text, index: start, ...groups }) => {
    const kind = NAMES.find((_, at) => groups[at + 1] !== undefined);
    return { text, start, kind: kind === 'word' && KEYWORDS.has(text.toUpperCase()) ? 'keyword' : kind };
  });
}

/**
 * Returns coloured text, with the token at the offset `marked` underlined.
 * @type {(sql: string, marked?: number) => import('./dom.js').Child}
 */
export function highlight(sql, marked = -1) {
  if (sql.length > COLOURED_CHARS_MAX) return sql;
  return tokens(sql).map(({ text, start, kind }) => {
    if (start <= marked && marked < start + text.length) return h('mark', {}, text);
    return ['keyword', 'string', 'literal', 'comment'].includes(kind ?? '') ? h(`span.${kind}`, {}, text) : text;
  });
}

/**
 * Returns the statements of a script, each with its offset and without its semicolon.
 * @param {string} script
 */
export function statements(script) {
  const found = [];
  /** @type {ReturnType<typeof tokens>} */
  let open = [];
  const end = { text: ';', start: script.length, kind: 'symbol' };
  for (const token of [...tokens(script).filter(({ kind }) => kind !== 'space' && kind !== 'comment'), end]) {
    if (token.text !== ';') {
      open.push(token);
    } else if (token !== end && isInStatementSet(open)) {
      open.push(token);
    } else if (open.length > 0) {
      found.push({ start: open[0].start, text: script.slice(open[0].start, token.start) });
      open = [];
    }
  }
  return found;
}

/** A statement set has semicolons up to its `END`. */
function isInStatementSet(/** @type {{ text: string }[]} */ open) {
  const words = (/** @type {{ text: string }[]} */ part) => part.map(({ text }) => text.toUpperCase()).join(' ');
  return /STATEMENT SET BEGIN|^BEGIN STATEMENT SET/.test(words(open.slice(0, 5))) && words(open.slice(-2)) !== '; END';
}

export const withoutComments = (/** @type {string} */ sql) =>
  tokens(sql).map(({ text, kind }) => (kind === 'comment' ? ' ' : text)).join('');

export const quoteName = (/** @type {string} */ name) => `\`${name.replaceAll('`', '``')}\``;
