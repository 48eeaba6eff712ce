// The page's place is in the URL's fragment, such as `#/jobs/1f?tab=logs`, so it works under any prefix.

import { redraw } from './dom.js';

/** @typedef {Record<string, string | number | null>} Changes */

function current() {
  const [path, ...query] = location.hash.slice(1).split('?');
  return { path: path || '/', query: new URLSearchParams(query.join('?')) };
}

/** Returns the segments of the path. Ids and the names of schedules need no escapes. */
export const segments = () => current().path.split('/').filter(Boolean);

/** @param {string} name */
export const parameter = (name) => current().query.get(name) ?? '';

/**
 * Returns a link to the present place with other parameters.
 * @param {Changes} changes
 */
export function linkWith(changes) {
  const { path, query } = current();
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, String(value));
    else query.delete(name);
  }
  return query.size ? `#${path}?${query}` : `#${path}`;
}

/**
 * Changes parameters without an entry in the browser's history.
 * @param {Changes} changes
 */
export function setParameters(changes) {
  history.replaceState(null, '', linkWith(changes));
  redraw();
}

/**
 * Adds those of the present parameters to a REST path that it takes.
 * @type {(path: string, ...names: string[]) => string}
 */
export function withParameters(path, ...names) {
  const query = new URLSearchParams(names.filter(parameter).map((name) => [name, parameter(name)]));
  return query.size ? `${path}?${query}` : path;
}
