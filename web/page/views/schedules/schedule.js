// One schedule: a run with what it waits for or why it has failed, the dependencies, all runs and the script.

/** @import { Child } from '../../lib/dom.js' */
/** @import { Answer } from '../../lib/live.js' */
/** @import { Dependencies, Position, Run, Schedule } from '../../types.js' */
import { maySubmit } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { NONE, cut, dateTime, elapsed, word } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { linkWith, parameter } from '../../lib/route.js';
import { graph } from '../../ui/graph.js';
import { badge, empty, failure, heading, notice, panel, sentence, tone, when } from '../../ui/parts.js';
import { table } from '../../ui/table.js';
import { statement } from '../job/exceptions.js';
import { actions, rerunButton } from './actions.js';
import { timingText } from './grid.js';

const SIZE = { width: 184, height: 54, gap: 56 };
const WAITS = { upstream: 'Waits for upstream schedules', data: 'Waits for data', turn: 'Waits for its turn' };

/** @param {string} name */
export function scheduleView(name) {
  /** @type {Answer<Schedule>} */
  const answer = watch(`/schedules/${name}`);
  const schedule = answer.data;
  if (!schedule) return [heading(name), h('div.panel', {}, when(answer, () => null))];
  const { paused, next, timeZone, problem } = schedule;
  /** @type {Answer<{ runs: Run[] }>} */
  const runs = watch(`/schedules/${name}/runs`);
  const all = runs.data?.runs ?? [];
  const chosen = all.find((run) => `${run.run}` === parameter('run')) ?? all[0];
  const details = [
    paused && badge('PAUSED'),
    h('span', {}, timingText(schedule.schedule)),
    h('span', {}, `Times in ${timeZone}`),
    next.length > 0 && h('span', {}, `Next ${dateTime(next[0], timeZone)}`),
  ];
  return [
    heading(name, details, actions(schedule)),
    problem && notice('warning', sentence(problem)),
    chosen && runPanel(schedule, chosen),
    dependencies(name, watch(`/dashboard/schedules/${name}`).data),
    panel('Runs', null, when(runs, () => runTable(all, timeZone))),
    maySubmit() && panel('Script', null, h('div.padded', {}, statement(schedule.schedule.script))),
  ];
}

/** @type {(schedule: Schedule, run: Run) => Child} */
function runPanel(schedule, run) {
  const jobs = run.jobs.map((id) => h('a.id', { href: `#/jobs/${id}` }, `Job ${id.slice(0, 8)}`));
  // The run keeps only the start of the message. The rows of a failed check are in the job's.
  const failedJobs = run.status === 'FAILED' ? run.jobs.slice(0, 8).map((id) => watch(`/dashboard/jobs/${id}`)) : [];
  const cause = failedJobs.find(({ data }) => data?.failure)?.data.failure ?? run.failure;
  return panel(`Run for ${dateTime(run.scheduledTime, schedule.timeZone)}`, rerunButton(schedule, run),
    h('div.padded.stack', {},
      h('div.details', {}, badge(run.status), run.late && h('span.badge.warning', {}, 'Late'),
        h('span', {}, `Started by ${run.cause}`), h('span', {}, `Attempt ${run.attempt + 1}`), jobs),
      run.waitsFor &&
        notice('warning', h('div.cause', {}, h('p', {}, WAITS[run.waitsFor])), run.reason && failure(run.reason)),
      cause && notice(run.status === 'FAILED' ? 'bad' : 'plain', h('div.cause', {}, failure(cause)))));
}

/** @type {(name: string, related: Dependencies | undefined) => Child} */
function dependencies(name, related) {
  if (!related || related.schedules.length < 2) return null;
  if (!related.schedules[0].position) return panel('Dependencies', null, empty('The graph is too large to draw'));
  const boxes = related.schedules.map((it) => ({
    position: /** @type {Position} */ (it.position),
    label: it.name,
    link: { href: `#/schedules/${it.name}`, class: tone(it.status ?? ''), 'aria-current': it.name === name && 'true' },
    content: [
      h('text.title', { x: 12, y: 22 }, cut(it.name, 22)),
      h('text.status', { x: 12, y: 41 }, it.status ? word(it.status) : 'No run yet'),
      h('text.end', { x: SIZE.width - 12, y: 41 }, it.paused && 'Paused'),
    ],
  }));
  const edges = related.edges.map(([from, to]) => ({ from, to }));
  return panel('Dependencies', h('span.aside', {}, 'With the latest run of each'),
    graph(`Dependencies of ${name}`, boxes, edges, SIZE));
}

/** @type {(runs: Run[], zone: string) => Child} */
function runTable(runs, zone) {
  if (runs.length === 0) return empty('No runs yet', 'A run starts at the next scheduled time, or by a trigger.');
  const link = (/** @type {Run} */ run) =>
    h('a.name', { href: linkWith({ run: run.run }), onclick: () => scrollTo(0, 0) }, dateTime(run.scheduledTime, zone));
  const note = (/** @type {Run} */ run) => (run.reason ?? run.failure ?? '').split('\n')[0];
  return table('Runs', runs, (run) => run.run, [
    ['Scheduled for', link],
    ['Status', (run) => badge(run.status)],
    ['Started by', (run) => run.cause, 'extra'],
    ['Duration', (run) => (run.waitsFor ? NONE : elapsed(run.released ?? run.began, run.ended)), 'number'],
    ['Note', (run) => sentence(note(run)), 'wide extra'],
  ]);
}
