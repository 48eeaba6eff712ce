// The answers of the JobManager, as far as the page reads them. `dashboard/openapi.json` and `openapi.json`
// describe them in full. Times are milliseconds since the Unix epoch.

/**
 * @template T
 * @typedef {{ total: number, page: number, size: number, rows: T[] }} Page
 */

/**
 * @typedef {{ role: 'read' | 'submit' | 'admin' | null, token: string | null, hasQuorum: boolean,
 *   members: string[], application: { name: string, url: string, containerUrl: string } | null, now: number,
 *   user: string | null, hasKerberos: boolean, version: string }} Session
 * @typedef {{ taskmanagers: number, 'slots-total': number, 'slots-available': number,
 *   'jobs-running': number }} Overview
 * @typedef {{ member: number, address: string, leads: boolean, state: string | null }} Member
 * @typedef {{ term: number, members: Member[] }} Quorum
 * @typedef {{ name: string, guaranteedSlots: number, maxSlots: number | null, slots: number,
 *   users: { user: string | null, slots: number, waitingJobs: number }[] }} Queue
 */

/**
 * @typedef {{ recordsIn: number, recordsOut: number, busy: number, backpressured: number,
 *   watermark: number | null }} Load
 * @typedef {Load & { time: number }} Sample
 * @typedef {{ id: string, name: string, status: string, submitted: number, ended: number | null,
 *   tasks: number, tasksFinished: number, load: Load | null, isStream: boolean, restarts: number,
 *   lastCheckpoint: number | null, owner: string | null, queue: string | null,
 *   waiting: string | null }} JobRow
 * @typedef {{ total: number, rows: (JobRow & { cause: string })[] }} Failures
 * @typedef {[column: number, row: number]} Position
 * @typedef {{ rowsIn: number, rowsOut: number, bytesIn: number, bytesSpilled: number }} Totals
 * @typedef {Totals & { id: string, name: string, status: string, parallelism: number, finished: number,
 *   position: Position | null, load: Load, skew: number | null }} Vertex
 * @typedef {{ from: number, to: number, label?: string }} Edge
 * @typedef {{ job: JobRow, isStream: boolean, statement: string, failure: string | null, restarts: number,
 *   parallelism: number, savepointDir: string, vertices: Vertex[], edges: Edge[] }} Job
 * @typedef {Totals & { index: number, attempt: number, status: string, worker: string | null,
 *   started: number | null, ended: number | null, load: Load }} Subtask
 * @typedef {{ code: string, level: 'note' | 'warning', vertex: string | null, cause: string,
 *   advice: string | null }} Finding
 * @typedef {{ id: number, status: string, is_savepoint: boolean, trigger_timestamp: number,
 *   end_to_end_duration: number, state_size: number, checkpointed_size: number, num_subtasks: number,
 *   num_acknowledged_subtasks: number, external_path: string, failure_message: string | null }} Checkpoint
 * @typedef {{ counts: { completed: number, failed: number, restored: number },
 *   history: Checkpoint[] }} Checkpoints
 * @typedef {{ exceptionName: string, stacktrace: string, timestamp: number, taskName: string | null,
 *   taskManagerId: string | null }} Exception
 * @typedef {{ lines: { process: string, text: string }[], gaps: { process: string, reason: string }[] }} Log
 */

/**
 * @typedef {{ id: string, host: string, pid: number, slots: number, freeSlots: number, memoryBytes: number,
 *   memoryUsedBytes: number, lastHeard: number, jobs: number }} Worker
 * @typedef {{ id: string | null, host: string | null, role: string, state: string,
 *   memoryBytes: number }} Container
 * @typedef {{ workers: Page<Worker>, containersTotal: number, containers: Container[],
 *   waitReason: string | null, excludedHosts: string[] }} Workers
 */

/**
 * @typedef {{ cron?: string | null, every?: string | null, after?: string[] }} Timing
 * @typedef {Timing & { name: string, group: string | null, paused: boolean, next: number | null,
 *   days: Record<string, { runs: number, run: number, status: string, duration: number | null,
 *     upstream: string | null } | undefined> }} ScheduleRow
 * @typedef {{ schedule: Timing & { name: string, script: string }, paused: boolean, timeZone: string,
 *   next: number[], problem: string | null }} Schedule
 * @typedef {{ run: number, scheduledTime: number, cause: string, status: string, attempt: number,
 *   began: number, released: number | null, ended: number | null, jobs: string[], failure: string | null,
 *   waitsFor: 'upstream' | 'data' | 'turn' | null, reason: string | null, late: boolean }} Run
 * @typedef {{ schedules: { name: string, paused: boolean, status: string | null,
 *   position: Position | null }[], edges: [number, number][] }} Dependencies
 */

export {};
