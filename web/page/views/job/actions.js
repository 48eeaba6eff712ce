// Cancel, stop with a savepoint and rescale. Each says first what will happen.

/** @import { Job } from '../../types.js' */
import { call, maySubmit } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { ago, plural } from '../../lib/format.js';
import { ask, checkbox, field } from '../../ui/dialog.js';
import { button } from '../../ui/parts.js';

const SAVEPOINT_POLL_MS = 300;

/** @param {Job} job */
export function actions(job) {
  if (!maySubmit() || job.job.ended !== null) return null;
  const runs = job.isStream && job.job.status === 'RUNNING';
  return [
    runs && job.job.lastCheckpoint !== null && button('Rescale…', () => rescale(job)),
    runs && button('Stop with a savepoint…', () => stop(job)),
    button('Cancel…', () => cancel(job), { class: 'bad' }),
  ];
}

/** @param {Job} job */
function cancel({ job, isStream }) {
  const loss = isStream
    ? `No savepoint is taken, and output that no checkpoint has committed is discarded.`
    : 'Output that is not committed yet is discarded.';
  ask({
    title: 'Cancel this job?',
    content: [
      h('p', {}, `Its tasks stop at once. ${loss}`),
      h('p', {}, 'The later statements of its script do not run. ',
        'Cancelling the last job of a script also cancels its earlier jobs.'),
    ],
    confirm: 'Cancel the job',
    isDestructive: true,
    run: async () => {
      await call('PATCH', `/jobs/${job.id}?mode=cancel`);
      return 'The job is being cancelled.';
    },
  });
}

/** @param {Job} job */
function stop({ job, savepointDir }) {
  ask({
    title: 'Stop with a savepoint?',
    content: [
      h('p', {}, 'The job writes its state to a savepoint, commits its output up to there, and finishes. ',
        'A new job can resume from the savepoint.'),
      field('Directory', 'directory', { value: savepointDir, required: true, placeholder: 'hdfs:///savepoints' }),
      checkbox('Drain: close all windows first. Use this only if the job will not be resumed.', 'drain'),
    ],
    confirm: 'Stop the job',
    run: async ({ directory, drain }) => {
      const trigger = await call('POST', `/jobs/${job.id}/stop`, { targetDirectory: directory, drain: !!drain });
      for (;;) {
        const { operation } = await call('GET', `/jobs/${job.id}/savepoints/${trigger['request-id']}`);
        if (operation?.location) return `The job has stopped. Its savepoint is ${operation.location}`;
        if (operation) throw new Error(operation['failure-cause']['stack-trace']);
        await new Promise((resolve) => setTimeout(resolve, SAVEPOINT_POLL_MS));
      }
    },
  });
}

/** @param {Job} job */
function rescale({ job, parallelism, vertices }) {
  ask({
    title: 'Rescale this job?',
    content: [
      h('p', {}, `Its ${plural(job.tasks, 'task')} stop, and start again from the last checkpoint `,
        `(${ago(job.lastCheckpoint)}). Rows since then are processed again.`),
      field(`Parallelism, now ${parallelism}`, 'to', { type: 'number', min: 1, value: parallelism, required: true }),
    ],
    confirm: 'Rescale',
    run: async ({ to }) => {
      if (Number(to) === parallelism) throw new Error(`the job already has parallelism ${to}`);
      // All parallel vertices share one parallelism, so one of them stands for the job.
      const widest = vertices.find((vertex) => vertex.parallelism === parallelism) ?? vertices[0];
      const requirements = { [widest.id]: { parallelism: { upperBound: Number(to) } } };
      await call('PUT', `/jobs/${job.id}/resource-requirements`, requirements);
      return `The job restarts with parallelism ${to}.`;
    },
  });
}
