// The charts of a job's last hour.

/** @import { Job, Sample } from '../../types.js' */
import { h } from '../../lib/dom.js';
import { clock, compact, duration, percent } from '../../lib/format.js';
import { watch } from '../../lib/live.js';
import { lineChart } from '../../ui/chart.js';
import { empty, when } from '../../ui/parts.js';

export const charts = (/** @type {Job} */ { job }) => when(watch(`/dashboard/jobs/${job.id}/samples`), show);

/** @param {Sample[]} samples */
function show(samples) {
  if (samples.length < 2) {
    return empty('No samples', 'The leader samples running jobs every 5 seconds, and keeps the last hour.');
  }
  const time = { xs: samples.map((sample) => sample.time), formatX: clock };
  const line = (/** @type {string} */ label, /** @type {Exclude<keyof Sample, 'watermark'>} */ name) =>
    ({ label, ys: samples.map((sample) => sample[name]) });
  const lags = samples.map((it) => (it.watermark === null ? null : Math.max(0, it.time - it.watermark)));
  return h('div.charts', {},
    lineChart({
      ...time,
      title: 'Rows per second',
      formatY: compact,
      lines: [line('In', 'recordsIn'), line('Out', 'recordsOut')],
    }),
    lineChart({
      ...time,
      title: 'Busiest subtask',
      formatY: percent,
      top: 100,
      lines: [
        { ...line('Busy', 'busy'), colour: 'busy' },
        { ...line('Backpressured', 'backpressured'), colour: 'backpressured' },
      ],
    }),
    lags.some((ms) => ms !== null) &&
      lineChart({ ...time, title: 'Watermark', formatY: duration, lines: [{ label: 'Lag', ys: lags }] }));
}
