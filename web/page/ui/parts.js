// Small parts that all views share.

/** @import { Child, Props } from '../lib/dom.js' */
/** @import { Answer } from '../lib/live.js' */
import { h } from '../lib/dom.js';
import { word } from '../lib/format.js';
import { linkWith } from '../lib/route.js';

/** @type {Record<string, string[]>} */
const TONES = {
  active: ['RUNNING', 'IN_PROGRESS', 'LEADER'],
  good: ['FINISHED', 'COMPLETED', 'FOLLOWER'],
  bad: ['FAILED', 'FAILING', 'UNREACHABLE', 'FOREIGN'],
  warning: ['RESTARTING', 'RECONCILING', 'WAITING', 'CREATED', 'LEADERLESS', 'DRAINING', 'REQUESTED',
    'UPSTREAM_FAILED'],
};

/** Returns the class that colours a status. */
export const tone = (/** @type {string} */ status) =>
  Object.keys(TONES).find((name) => TONES[name].includes(status.toUpperCase())) ?? 'plain';

export const badge = (/** @type {string} */ status) => h('span.badge', { class: tone(status) }, word(status));

/** @type {(title: string, details?: Child, actions?: Child) => Child} */
export const heading = (title, details, actions) =>
  h('div.heading', {},
    h('div', {}, h('h1', { title }, title), details && h('div.details', {}, details)),
    h('div.actions', {}, actions));

/** @type {(title: string, tools: Child, ...content: Child[]) => Child} */
export const panel = (title, tools, ...content) =>
  h('section.panel', { key: title }, h('header', {}, h('h2', {}, title), h('div.actions', {}, tools)), content);

/** @type {(label: Child, onclick: () => unknown, props?: Props) => Child} */
export const button = (label, onclick, props) => h('button', { type: 'button', onclick, ...props }, label);

/** @type {(title: string, ...hint: Child[]) => Child} */
export const empty = (title, ...hint) => h('div.empty', {}, h('strong', {}, title), h('p', {}, hint));

/** @type {(kind: 'bad' | 'warning' | 'plain', ...content: Child[]) => Child} */
export const notice = (kind, ...content) => h('div.notice', { class: kind }, content);

/** Shows the parts of a message that stand in backticks as code. */
export const message = (/** @type {string} */ text) =>
  text.split(/`([^`\n]+)`/).map((part, at) => (at % 2 ? h('code', {}, part) : part));

/** Like `message`, for one that is shown by itself and starts in lower case. */
export const sentence = (/** @type {string} */ text) => message(text.charAt(0).toUpperCase() + text.slice(1));

/** Shows a failure. Its later lines may be a table, such as the rows that have failed a check. */
export function failure(/** @type {string} */ text) {
  const [first, ...rest] = text.split('\n');
  return [h('p', {}, sentence(first)), rest.length > 0 && h('pre', { tabindex: 0 }, rest.join('\n'))];
}

/** @type {(share: number, label: Child, kind?: string) => Child} */
export const meter = (share, label, kind) =>
  h('span.meter', { class: kind },
    h('span.track', {}, h('span', { style: { width: `${Math.min(100, 100 * (share || 0))}%` } })),
    h('span', {}, label));

/** @type {(label: string, value: Child, note?: Child) => Child} */
export const figure = (label, value, note) =>
  h('div', {}, h('dt', {}, label), h('dd.value', {}, value), h('dd.note', {}, note));

/**
 * Links that set one parameter of the route. The first choice stands for its absence.
 * @type {(label: string, name: string, choices: Record<string, Child>, chosen: string) => Child}
 */
export const tabs = (label, name, choices, chosen) =>
  h('nav.tabs', { 'aria-label': label }, Object.entries(choices).map(([value, text]) =>
    h('a', { href: linkWith({ [name]: value, page: null }), 'aria-current': value === chosen && 'true' }, text)));

/**
 * Shows an answer, or why there is none.
 * @template T
 * @param {Answer<T>} answer
 * @param {(data: T) => Child} show
 * @returns {Child}
 */
export function when({ data, error }, show) {
  if (error) return h('div.empty.bad', { role: 'alert' }, h('strong', {}, 'Cannot show this'), failure(error.message));
  return data === undefined ? h('div.empty.loading', {}, 'Loading…') : show(data);
}
