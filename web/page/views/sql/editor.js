// The editor: a transparent text area over a coloured copy of its text. Undo, input methods and screen readers
// stay the browser's own.

import { h, redraw } from '../../lib/dom.js';
import { highlight } from '../../lib/sql.js';
import { complete } from './gateway.js';
import { query } from './query.js';

/** The tab keeps the script, which may hold passwords, only until it is closed. */
const STORAGE_KEY = 'thalweg-script';
const CANDIDATES_MAX = 12;
const PAUSE_MS = 200;

let script = sessionStorage.getItem(STORAGE_KEY) ?? '';
/** @type {HTMLTextAreaElement | undefined} */
let area;
/** @type {{ candidates: string[], start: number, chosen: number } | null} */
let menu = null;
/** Tells an outdated completion from the present one. */
let edits = 0;

export const text = () => script;

/** Returns the start and the end of the selection, or nothing without one. */
export const selection = () =>
  area && area.selectionStart < area.selectionEnd ? [area.selectionStart, area.selectionEnd] : [];

/**
 * Replaces the text from `start` to the cursor.
 * @type {(inserted: string, start?: number) => void}
 */
export function insert(inserted, start) {
  area?.focus();
  area?.setSelectionRange(start ?? area.selectionStart, area.selectionEnd);
  // Nothing else keeps the browser's undo.
  document.execCommand('insertText', false, inserted);
  closeMenu();
}

function closeMenu() {
  menu = null;
  edits += 1;
  redraw();
}

async function openMenu() {
  const [asked, position] = [edits, area?.selectionEnd ?? 0];
  // Without an answer there is no menu. Running the statement says what is wrong.
  const { candidates, start } = await complete(script, position).catch(() => ({ candidates: [], start: 0 }));
  if (asked !== edits) return;
  const others = candidates.filter((it) => it.toLowerCase() !== script.slice(start, position).toLowerCase());
  menu = others.length > 0 ? { candidates: others.slice(0, CANDIDATES_MAX), start, chosen: 0 } : null;
  redraw();
}

/** @param {InputEvent & { target: HTMLTextAreaElement }} event */
function oninput({ target, data }) {
  script = target.value;
  if (query.run?.error) query.run.error.offset = -1;
  closeMenu();
  const edit = edits;
  if (/^[\w.]$/.test(data ?? '')) setTimeout(() => edit === edits && openMenu(), PAUSE_MS);
  sessionStorage.setItem(STORAGE_KEY, script.slice(0, 1 << 20));
}

/** @type {(event: KeyboardEvent, run: () => void) => void} */
function onKey(event, run) {
  const { key, ctrlKey, metaKey } = event;
  const step = { ArrowDown: 1, ArrowUp: -1 }[key];
  if (key === 'Enter' && (ctrlKey || metaKey)) {
    closeMenu();
    run();
  } else if (key === ' ' && ctrlKey) {
    openMenu();
  } else if (menu && step) {
    menu.chosen = (menu.chosen + step + menu.candidates.length) % menu.candidates.length;
    redraw();
  } else if (menu && (key === 'Tab' || key === 'Enter')) {
    insert(menu.candidates[menu.chosen], menu.start);
  } else {
    if (!['Control', 'Shift'].includes(key)) closeMenu();
    return;
  }
  event.preventDefault();
}

function menuView() {
  if (!menu || !area) return null;
  const { candidates, start, chosen } = menu;
  const lines = script.slice(0, start).split('\n');
  const scroller = /** @type {HTMLElement} */ (area.closest('.scroller'));
  const style = {
    '--left': `calc(${lines[lines.length - 1].length}ch - ${scroller.scrollLeft}px)`,
    '--top': `calc(${lines.length}lh - ${scroller.scrollTop}px)`,
  };
  const choose = (/** @type {string} */ candidate) => (/** @type {Event} */ event) => {
    event.preventDefault();
    insert(candidate, start);
  };
  const options = candidates.map((it, at) =>
    h('li', { id: `option-${at}`, role: 'option', 'aria-selected': `${at === chosen}`, onmousedown: choose(it) }, it));
  return h('ul.menu', { id: 'completions', role: 'listbox', 'aria-label': 'Completions', style }, options);
}

/** @param {() => void} run */
export function editorView(run) {
  const numbers = script.split('\n').map((_, at) => at + 1).join('\n');
  return h('div.editor', {},
    h('div.scroller', {},
      h('pre.numbers', { 'aria-hidden': 'true' }, numbers),
      h('div.text', {},
        h('pre.sql', { 'aria-hidden': 'true' }, highlight(script, query.run?.error?.offset), '\n'),
        h('textarea', {
          'aria-label': 'SQL script',
          'aria-autocomplete': 'list',
          'aria-controls': menu && 'completions',
          'aria-activedescendant': menu && `option-${menu.chosen}`,
          placeholder: 'SELECT …',
          spellcheck: 'false',
          autocapitalize: 'off',
          wrap: 'off',
          value: script,
          oninput,
          onkeydown: (/** @type {KeyboardEvent} */ event) => onKey(event, run),
          onblur: closeMenu,
          onclick: closeMenu,
          // The text area is as large as its text one frame later, and must stay over the copy.
          onscroll: () => area?.scrollTo(0, 0),
          ref: (/** @type {HTMLTextAreaElement} */ element) => (area = element),
        }))),
    menuView());
}
