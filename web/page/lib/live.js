// Keeps the answers that the page shows up to date. A view asks for a path while it is drawn. The paths of
// one drawing share a stream of server-sent events, or are polled where no stream gets through.

import { ApiError, loadSession, now, send, state, useNextMember } from './api.js';
import { redraw } from './dom.js';

/**
 * @template T
 * @typedef {{ data?: T, error?: Error }} Answer
 */

const POLL_MS = 2000;
const RETRY_MS = 700;
const POLL_TIMEOUT_MS = 12_000;
/** The JobManager sends a heartbeat every two seconds. */
const SILENCE_MS = 5000;
const STREAM_RETRY_MS = 60_000;
/** A member that finds no leader for this long may be cut off from the others. */
const ELECTION_MS = 10_000;

/** @type {{ mode: 'streaming' | 'polling', lostAt: number | null, why: string }} */
export const connection = { mode: 'streaming', lostAt: null, why: '' };

/**
 * By path without the query, so that a list keeps its rows until those of the next page have come.
 * @type {Map<string, Answer<any>>}
 */
const answers = new Map();
/** @type {Map<string, boolean>} The paths of the present drawing, and whether each is watched. */
let asked = new Map();
/** @type {string | null} */
let followed = null;
let following = new AbortController();
let streamAfter = 0;

const withoutQuery = (/** @type {string} */ path) => path.split('?')[0];
const sleep = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** @type {(path: string) => Answer<any>} */
export const watch = (path) => ask(path, true);

/**
 * Like `watch`, for an answer that does not change or is costly. It is read once, and again after `forget`.
 * @type {(path: string) => Answer<any>}
 */
export const load = (path) => ask(path, false);

/** @param {string} path */
export function forget(path) {
  answers.delete(path);
  followed = null;
  redraw();
}

/** @type {(path: string, isWatched: boolean) => Answer<any>} */
function ask(path, isWatched) {
  asked.set(path, isWatched);
  return answers.get(withoutQuery(path)) ?? {};
}

/** Follows the paths that were asked for since the last call. */
export function followAsked() {
  const paths = asked;
  asked = new Map();
  const key = JSON.stringify([document.hidden, state.session?.role, ...paths.keys()]);
  if (key === followed) return;
  followed = key;
  const kept = [...paths.keys()].map(withoutQuery);
  for (const path of answers.keys()) if (!kept.includes(path)) answers.delete(path);
  following.abort();
  following = new AbortController();
  if (!document.hidden) follow(paths, following.signal);
}

// A browser opens only six connections to a host, so a hidden tab gives its stream up.
document.addEventListener('visibilitychange', () => {
  following.abort();
  followed = null;
  redraw();
});

/** @type {(paths: Map<string, boolean>, signal: AbortSignal) => Promise<void>} */
async function follow(paths, signal) {
  const watched = [...paths.keys()].filter((path) => paths.get(path));
  let isSessionStale = !state.session || connection.lostAt !== null;
  let leaderlessSince = Infinity;
  while (!signal.aborted) {
    try {
      if (isSessionStale) await loadSession();
      if (state.session?.role) {
        const due = [...paths.keys()].filter((path) => paths.get(path) || !answers.has(path));
        await Promise.all(due.map((path) => poll(path, signal)));
      }
      connection.lostAt = null;
      leaderlessSince = Infinity;
      redraw();
      if (!state.session?.role) return;
      isSessionStale = Date.now() >= streamAfter;
      if (isSessionStale) await stream(watched, signal);
      await sleep(isSessionStale ? RETRY_MS : POLL_MS);
    } catch (error) {
      if (signal.aborted) return;
      const hasNoLeader = error instanceof ApiError && error.hasNoLeader;
      leaderlessSince = Math.min(leaderlessSince, Date.now());
      if (!hasNoLeader || Date.now() - leaderlessSince > ELECTION_MS) useNextMember();
      connection.lostAt ??= now();
      connection.why = hasNoLeader ? 'The quorum has no leader' : 'The JobManager does not answer';
      isSessionStale = true;
      redraw();
      await sleep(RETRY_MS);
    }
  }
}

/** @type {(path: string, signal: AbortSignal) => Promise<void>} */
async function poll(path, signal) {
  const limited = AbortSignal.any([signal, AbortSignal.timeout(POLL_TIMEOUT_MS)]);
  try {
    accept(path, { data: await (await send('GET', path, { signal: limited })).json() });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    accept(path, { error });
  }
}

/** @type {(path: string, answer: { data?: unknown, error?: ApiError }) => void} */
function accept(path, answer) {
  if (answer.error?.isUnreachable || answer.error?.hasNoLeader) throw answer.error;
  answers.set(withoutQuery(path), answer);
  redraw();
}

/**
 * Returns when the stream ends for any reason. The poll that follows finds out what is wrong.
 * @type {(paths: string[], signal: AbortSignal) => Promise<void>}
 */
async function stream(paths, signal) {
  const ending = new AbortController();
  let silence = setTimeout(() => ending.abort(), SILENCE_MS);
  let hasDelivered = false;
  try {
    const query = new URLSearchParams(paths.map((path) => ['watch', path]));
    const options = { signal: AbortSignal.any([signal, ending.signal]) };
    const response = await send('GET', `/dashboard/events?${query}`, options);
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = '', chunk; (chunk = await reader?.read())?.value; ) {
      clearTimeout(silence);
      silence = setTimeout(() => ending.abort(), SILENCE_MS);
      hasDelivered = true;
      const events = (rest + chunk.value).split('\n\n');
      rest = events.pop() ?? '';
      for (const event of events.filter((it) => it.startsWith('data: '))) {
        const { path, status, body } = JSON.parse(event.slice('data: '.length));
        accept(path, status === 200 ? { data: body } : { error: new ApiError(status, body) });
      }
      connection.mode = 'streaming';
    }
  } catch (error) {
    // Without a leader, or a JobManager, this says nothing about streams.
    const isCut = error instanceof ApiError && (error.hasNoLeader || error.isUnreachable);
    if (signal.aborted || (isCut && !ending.signal.aborted)) return;
  } finally {
    clearTimeout(silence);
    ending.abort();
  }
  if (hasDelivered) return;
  streamAfter = Date.now() + STREAM_RETRY_MS;
  connection.mode = 'polling';
}
