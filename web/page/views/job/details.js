// The tabs with a job's checkpoints, plan, options and log.

/** @import { Checkpoints, Job, Log } from '../../types.js' */
import { h } from '../../lib/dom.js';
import { NONE, bytes, count, dateTime, duration, plural } from '../../lib/format.js';
import { forget, load, watch } from '../../lib/live.js';
import { badge, button, empty, message, notice, when } from '../../ui/parts.js';
import { table } from '../../ui/table.js';
import { statement } from './exceptions.js';

const LOG_LINES_MAX = 2000;

/** Keeps a text that its column cuts off within reach. */
const titled = (/** @type {string} */ text) => h('span', { title: text }, text);

export const checkpoints = (/** @type {Job} */ { job }) =>
  when(watch(`/jobs/${job.id}/checkpoints`), (/** @type {Checkpoints} */ { counts, history }) => {
    if (history.length === 0) {
      return empty('No checkpoints', message('`execution.checkpointing.interval` sets how often one is taken.'));
    }
    return [
      h('p.trail', {},
        `${count(counts.completed)} completed, ${count(counts.failed)} failed, ${plural(counts.restored, 'restore')}`),
      table('Checkpoints', history, (it) => it.id, [
        ['Id', (it) => (it.is_savepoint ? `${it.id} (savepoint)` : it.id)],
        ['Status', (it) => badge(it.status)],
        ['Triggered', (it) => dateTime(it.trigger_timestamp), 'extra'],
        ['Duration', (it) => (it.end_to_end_duration < 0 ? NONE : duration(it.end_to_end_duration)), 'number'],
        ['Acknowledged', (it) => `${it.num_acknowledged_subtasks} of ${it.num_subtasks}`, 'number extra'],
        ['State', (it) => bytes(it.state_size), 'number'],
        ['Written', (it) => bytes(it.checkpointed_size), 'number extra'],
        ['Location or cause', (it) => titled(it.failure_message ?? it.external_path), 'wide extra'],
      ]),
    ];
  });

/** @param {Job} job */
export function plan({ job, statement: sql, vertices }) {
  /** @param {{ plan: { nodes: { description: string, plan: string }[] } }} answer */
  const nodes = (answer) => answer.plan.nodes.toReversed().map((node) =>
    [h('h2', {}, node.description), h('pre', { tabindex: 0 }, node.plan)]);
  return h('div.padded.stack', {}, statement(sql), vertices.length > 0 && when(load(`/jobs/${job.id}/plan`), nodes));
}

export const options = (/** @type {Job} */ { job }) =>
  when(watch(`/jobs/${job.id}/config`), (config) => {
    /** @type {[string, string][]} */
    const entries = Object.entries(config['execution-config']['user-config']);
    if (entries.length === 0) return empty('No options', 'The job runs with the defaults.');
    return table('Options', entries, ([name]) => name, [
      ['Option', ([name]) => h('span.id', {}, name)],
      ['Value', ([, value]) => titled(value), 'wide'],
    ]);
  });

/** Reading the log asks every process, so the page does not watch it. */
export function logs(/** @type {Job} */ { job }) {
  const path = `/jobs/${job.id}/logs`;
  return when(load(path), (/** @type {Log} */ { lines, gaps }) => {
    const shown = lines.slice(-LOG_LINES_MAX);
    const amount = plural(lines.length, 'line');
    return h('div.padded.stack', {},
      h('div.line', {},
        h('span.aside', {}, shown.length < lines.length ? `The last ${count(shown.length)} of ${amount}` : amount),
        button('Refresh', () => forget(path))),
      gaps.map(({ process, reason }) => notice('warning', `Lines of ${process} are missing: ${reason}`)),
      shown.length > 0 && h('pre.log', { tabindex: 0 }, shown.map(({ process, text }) =>
        [h('span.comment', {}, `${process}  `), `${text.trimEnd()}\n`])));
  });
}
