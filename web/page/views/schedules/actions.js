// Trigger, rerun, backfill and pause. Rerun and backfill list their runs first, by a dry run.

/** @import { Values } from '../../ui/dialog.js' */
/** @import { Run, Schedule } from '../../types.js' */
import { call, maySubmit } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { count, dateTime, plural } from '../../lib/format.js';
import { ask, checkbox, field, newKey } from '../../ui/dialog.js';
import { button } from '../../ui/parts.js';

const LISTED_MAX = 6;

/** @type {(schedule: Schedule, operation: string, body?: object) => Promise<any>} */
const post = ({ schedule }, operation, body) => call('POST', `/schedules/${schedule.name}/${operation}`, body);

export const actions = (/** @type {Schedule} */ schedule) =>
  maySubmit() && [
    button(schedule.paused ? 'Resume…' : 'Pause…', () => pauseOrResume(schedule)),
    button('Backfill…', () => backfill(schedule)),
    button('Trigger…', () => trigger(schedule), { class: 'primary' }),
  ];

/** @type {(schedule: Schedule, run: Run) => import('../../lib/dom.js').Child} */
export const rerunButton = (schedule, run) =>
  maySubmit() && run.status === 'FAILED' && button('Rerun…', () => rerun(schedule, run));

/** @param {Schedule} schedule */
function pauseOrResume(schedule) {
  const [verb, outcome, effect] = schedule.paused
    ? ['Resume', 'resumed', 'Scheduled times start runs again. Its catch-up policy decides about the missed ones.']
    : ['Pause', 'paused', 'Scheduled times start no runs until you resume. Running jobs go on.'];
  ask({
    title: `${verb} ${schedule.schedule.name}?`,
    content: h('p', {}, effect),
    confirm: verb,
    run: () => post(schedule, verb.toLowerCase()).then(() => `The schedule is ${outcome}.`),
  });
}

/** @param {Schedule} schedule */
function trigger(schedule) {
  const idempotencyKey = newKey();
  ask({
    title: `Trigger ${schedule.schedule.name}?`,
    content: [
      h('p', {}, 'One run starts at once, without waiting for upstream schedules or data. ',
        'It gets the latest scheduled time up to now, or up to the time below.'),
      field(`Time in ${schedule.timeZone}`, 'time', { type: 'datetime-local' }),
    ],
    confirm: 'Trigger',
    run: async ({ time }) => {
      const { scheduledTime } = await post(schedule, 'trigger', { time: time || undefined, idempotencyKey });
      return `The run for ${dateTime(scheduledTime, schedule.timeZone)} has started.`;
    },
  });
}

/** @param {Schedule} schedule */
function backfill(schedule) {
  const idempotencyKey = newKey();
  const range = (/** @type {Values} */ { from, to, downstream }) => ({ from, to, downstream: !!downstream });
  ask({
    title: `Backfill ${schedule.schedule.name}?`,
    content: [
      h('p', {}, 'The script runs for each past scheduled time in the range, also for those that have run before.'),
      h('div.fields', {},
        field('First day', 'from', { type: 'date', required: true }),
        field('Last day', 'to', { type: 'date', required: true }),
        field('Runs at once', 'concurrency', { type: 'number', min: 1, max: 100, value: 1, required: true })),
      checkbox('Also the schedules that depend on it', 'downstream'),
    ],
    confirm: 'Backfill',
    preview: async (values) => listed((await post(schedule, 'backfill?dryRun=true', range(values))).times),
    run: async (values) => {
      const body = { ...range(values), concurrency: Number(values.concurrency), idempotencyKey };
      return `The backfill has ${plural((await post(schedule, 'backfill', body)).runs, 'run')}.`;
    },
  });
}

/** @type {(schedule: Schedule, run: Run) => void} */
function rerun(schedule, { scheduledTime }) {
  const idempotencyKey = newKey();
  const range = (/** @type {Values} */ { downstream }) =>
    ({ from: scheduledTime, to: scheduledTime, downstream: !!downstream });
  ask({
    title: 'Run this again?',
    content: [
      h('p', {}, 'The run starts again. It leaves out the statements that have finished and are unchanged.'),
      checkbox('Also the runs of other schedules that have failed because of it', 'downstream'),
    ],
    confirm: 'Rerun',
    preview: async (values) => listed((await post(schedule, 'rerun?dryRun=true', range(values))).runs),
    run: async (values) => {
      const { runs } = await post(schedule, 'rerun', { ...range(values), idempotencyKey });
      return `${plural(runs.length, 'run')} started again.`;
    },
  });
}

/** @param {{ schedule: string, scheduledTime: number, timeZone: string }[]} runs */
const listed = (runs) => [
  h('strong', {}, `This starts ${plural(runs.length, 'run')}`),
  runs.slice(0, LISTED_MAX).map((run) => h('p', {}, `${run.schedule}, ${dateTime(run.scheduledTime, run.timeZone)}`)),
  runs.length > LISTED_MAX && h('p', {}, `and ${count(runs.length - LISTED_MAX)} more`),
];
