// The workers, and the containers of an elastic cluster that are not at work.

/** @import { Answer } from '../lib/live.js' */
/** @import { Page, Worker, Workers } from '../types.js' */
import { state } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE, ago, bytes, count } from '../lib/format.js';
import { watch } from '../lib/live.js';
import { withParameters } from '../lib/route.js';
import { badge, heading, message, meter, notice, panel, sentence, when } from '../ui/parts.js';
import { noRows, pager, searchField, table } from '../ui/table.js';

export function workersView() {
  /** @type {Answer<Workers>} */
  const answer = watch(withParameters('/dashboard/workers', 'page', 'search'));
  const { waitReason, excludedHosts = [], containersTotal = 0 } = answer.data ?? {};
  return [
    heading('Workers'),
    waitReason && notice('warning', h('strong', {}, 'Waiting for containers. '), sentence(waitReason)),
    excludedHosts.length > 0 && notice('warning', h('strong', {}, 'Excluded hosts: '), excludedHosts.join(', ')),
    panel('Registered workers', searchField('Search by id or host'), when(answer, (it) => workers(it.workers))),
    containersTotal > 0 && panel('Other containers', `${count(containersTotal)} in all`, when(answer, containers)),
  ];
}

/** Links to the container's logs, where the container system has a page for them. */
function containerLink(/** @type {string} */ id) {
  const url = state.session?.application?.containerUrl;
  return url ? h('a', { href: url + encodeURIComponent(id) }, id) : id;
}

/** @param {Page<Worker>} page */
function workers(page) {
  if (page.total === 0) return noRows('No workers', message('Start one with `thalweg worker`.'));
  const slots = (/** @type {Worker} */ { slots: all, freeSlots }) =>
    meter(1 - freeSlots / all, `${all - freeSlots} of ${all}`);
  const memory = (/** @type {Worker} */ { memoryUsedBytes: used, memoryBytes: all }) =>
    meter(used / all, `${bytes(used)} of ${bytes(all)}`);
  return [
    table('Workers', page.rows, (worker) => worker.id, [
      ['Worker', (worker) => containerLink(worker.id), 'wide'],
      ['Host', (worker) => worker.host, 'extra'],
      ['Process', (worker) => worker.pid, 'number extra'],
      ['Slots in use', slots],
      ['Memory in use', memory, 'extra'],
      ['Jobs', (worker) => worker.jobs, 'number'],
      ['Heartbeat', (worker) => ago(worker.lastHeard), 'number extra'],
    ]),
    pager(page),
  ];
}

/** @param {Workers} fleet */
const containers = (fleet) =>
  table('Containers', fleet.containers, (container, at) => container.id ?? at, [
    ['Container', (container) => (container.id ? containerLink(container.id) : 'Not granted yet'), 'wide'],
    ['Role', (container) => container.role],
    ['State', (container) => badge(container.state)],
    ['Host', (container) => container.host ?? NONE, 'extra'],
    ['Memory', (container) => bytes(container.memoryBytes), 'number extra'],
  ]);
