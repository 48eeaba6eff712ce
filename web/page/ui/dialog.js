// A dialog that says what an action will do before it is done, and the message that follows it.

/** @import { Child, Props } from '../lib/dom.js' */
import { h, redraw } from '../lib/dom.js';
import { messageOf } from '../lib/format.js';
import { segments } from '../lib/route.js';
import { button, failure, notice } from './parts.js';

/**
 * @typedef {Record<string, string>} Values The fields of the form. A checkbox that is off is absent.
 * @typedef {object} Action
 * @property {string} title
 * @property {Child} content
 * @property {string} confirm
 * @property {boolean} [isDestructive]
 * @property {(values: Values) => Promise<Child>} [preview] Says what these values would do.
 * @property {(values: Values) => Promise<string>} run Returns what has happened.
 */

/** @type {{ action: Action, preview: Child, previews: number, error: string, isRunning: boolean } | null} */
let open = null;
let outcome = '';
/** The view in which the outcome came. Another view does not show it. */
let outcomePath = '';

/** @param {Action} action */
export function ask(action) {
  open = { action, preview: null, previews: 0, error: '', isRunning: false };
  outcome = '';
  redraw();
}

/** An idempotency key for one dialog, so that a second try after a lost answer starts nothing twice. */
export const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** @type {(label: string, name: string, props?: Props) => Child} */
export const field = (label, name, props) => h('label.field', {}, label, h('input', { name, ...props }));

/** @type {(label: string, name: string) => Child} */
export const checkbox = (label, name) => h('label.check', {}, h('input', { type: 'checkbox', name }), label);

const valuesOf = (/** @type {HTMLFormElement} */ form) =>
  /** @type {Values} */ (Object.fromEntries(new FormData(form)));

/** @param {HTMLFormElement} form */
async function preview(form) {
  const dialog = open;
  if (!dialog?.action.preview || !form.checkValidity()) return;
  const number = ++dialog.previews;
  const shown = await dialog.action.preview(valuesOf(form)).catch((error) => failure(messageOf(error)));
  if (number === dialog.previews) dialog.preview = shown;
  redraw();
}

/** @param {SubmitEvent & { target: HTMLFormElement }} event */
async function submit(event) {
  event.preventDefault();
  const dialog = open;
  if (!dialog || dialog.isRunning) return;
  const form = event.target;
  Object.assign(dialog, { isRunning: true, error: '' });
  redraw();
  try {
    outcome = await dialog.action.run(valuesOf(form));
    form.closest('dialog')?.close();
  } catch (error) {
    Object.assign(dialog, { error: messageOf(error), preview: null });
    if (open !== dialog) outcome = dialog.error;
  }
  dialog.isRunning = false;
  outcomePath = segments().join('/');
  redraw();
}

/** @param {HTMLDialogElement} element */
function show(element) {
  if (element.dataset.shown) return;
  element.dataset.shown = 'true';
  element.showModal();
  preview(/** @type {HTMLFormElement} */ (element.firstChild));
}

function onclose() {
  open = null;
  redraw();
}

export function dialogView() {
  if (outcomePath !== segments().join('/')) outcome = '';
  const dismiss = () => {
    outcome = '';
    redraw();
  };
  const onchange = (/** @type {{ currentTarget: HTMLFormElement }} */ event) => preview(event.currentTarget);
  const close = () => document.querySelector('dialog')?.close();
  return [
    h('div', { role: 'status' }, outcome && h('div.toast', {}, h('span', {}, outcome), button('Dismiss', dismiss))),
    open && h('dialog', { key: open.action.title, 'aria-labelledby': 'dialog-title', ref: show, onclose },
      h('form', { onsubmit: submit, onchange },
        h('h2', { id: 'dialog-title' }, open.action.title),
        h('div.stack', {}, open.action.content),
        open.preview && notice('plain', open.preview),
        h('div', { role: 'alert' }, open.error && notice('bad', failure(open.error))),
        h('div.actions', {},
          button('Close', close),
          h('button', { class: open.action.isDestructive ? 'danger' : 'primary' },
            open.isRunning ? 'Working…' : open.action.confirm)))),
  ];
}
