// A job's failures, and its statement with the line that the last failure is about.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Exception, Job } from '../../types.js' */
import { h } from '../../lib/dom.js';
import { dateTime } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { highlight } from '../../lib/sql.js';
import { empty, failure, when } from '../../ui/parts.js';

/** @param {Job} job */
export function exceptions(job) {
  return when(watch(`/jobs/${job.job.id}/exceptions`), (answer) => {
    /** @type {{ entries: Exception[], truncated: boolean }} */
    const { entries, truncated } = answer.exceptionHistory;
    const last = job.failure ?? entries[0]?.stacktrace;
    if (!last) return empty('No exceptions', 'No task of this job has failed.');
    // A job that could not be planned has a failure and no history.
    const items = entries.length > 0 ? entries.map(entry) : h('li', {}, failure(last));
    return [
      h('div.padded', {}, statement(job.statement, offsetOf(last, job.statement))),
      h('ul.list', {}, items, truncated && h('li.aside', {}, 'Earlier failures are no longer kept.')),
    ];
  });
}

/** @param {Exception} exception */
const entry = ({ exceptionName, stacktrace, timestamp, taskName, taskManagerId }) =>
  h('li', {},
    h('div.line', {},
      h('span', {},
        h('span.badge.bad', {}, exceptionName),
        h('span.aside', {}, [taskName, taskManagerId].filter(Boolean).join(' on '))),
      h('span.aside', {}, dateTime(timestamp))),
    failure(stacktrace));

/** @type {(sql: string, marked?: number) => Child} */
export const statement = (sql, marked) =>
  h('pre.sql', { tabindex: 0, role: 'group', 'aria-label': 'SQL' }, highlight(sql, marked));

/**
 * Returns where the statement has the first name that the message quotes, or -1. A message counts lines from the
 * start of the script, which is not kept, so its column only chooses among several such places.
 * @type {(message: string, sql: string) => number}
 */
function offsetOf(message, sql) {
  const column = Number(/^line \d+, column (\d+)/.exec(message)?.[1]);
  for (const [, name] of message.matchAll(/`([\w.]+)`/g)) {
    const places = [...sql.matchAll(new RegExp(`\\b${name.split('.').pop()}\\b`, 'g'))].map(({ index }) => index);
    const inColumn = places.find((at) => at - sql.lastIndexOf('\n', at) === column);
    if (places.length > 0) return inColumn ?? places[0];
  }
  return -1;
}
