// Numbers, sizes and times as text.

import { now } from './api.js';

export const NONE = '–';

const whole = new Intl.NumberFormat('en');
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 });
/** @type {Map<string | undefined, Intl.DateTimeFormat>} */
const dateFormats = new Map();

export const count = (/** @type {number} */ value) => whole.format(value);
export const compact = (/** @type {number} */ value) => short.format(value);
export const rate = (/** @type {number} */ value) => `${compact(Math.round(value * 10) / 10)}/s`;
export const percent = (/** @type {number} */ value) => `${Math.round(value)} %`;

/** @type {(value: number, noun: string) => string} */
export const plural = (value, noun) => `${count(value)} ${noun}${value === 1 ? '' : 's'}`;

/** Turns `IN_PROGRESS` into `In progress`. */
export const word = (/** @type {string} */ name) =>
  name.charAt(0).toUpperCase() + name.slice(1).toLowerCase().replaceAll('_', ' ');

/** @param {number} value */
export function bytes(value) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(value, 1)) / 10));
  return `${Number((value / 1024 ** power).toPrecision(3))} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.floor(ms / 1000);
  const [minutes, hours, days] = [60, 3600, 86_400].map((unit) => Math.floor(seconds / unit));
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`;
  if (ms < 10_000) return `${Number((ms / 1000).toFixed(1))} s`;
  if (minutes < 1) return `${seconds} s`;
  if (hours < 1) return `${minutes} min ${seconds % 60} s`;
  if (days < 1) return `${hours} h ${minutes % 60} min`;
  return days < 10 ? `${days} d ${hours % 24} h` : `${count(days)} d`;
}

/** @type {(start: number | null, end: number | null) => string} */
export const elapsed = (start, end) => (start === null ? NONE : duration((end ?? now()) - start));

/** @param {number | null} time */
export function ago(time) {
  if (time === null) return NONE;
  const seconds = Math.floor((now() - time) / 1000);
  return seconds < 1 ? 'just now' : `${duration(seconds * 1000).split(' ', 2).join(' ')} ago`;
}

/** How far a watermark is behind the clock. */
export const lag = (/** @type {number | null | undefined} */ watermark) => elapsed(watermark ?? null, null);

/**
 * Returns a text such as `2026-12-01 02:00:00`, by default in the browser's time zone.
 * @type {(time: number, timeZone?: string) => string}
 */
export function dateTime(time, timeZone) {
  // Swedish dates are those of ISO 8601.
  const format = dateFormats.get(timeZone) ??
    new Intl.DateTimeFormat('sv', { dateStyle: 'short', timeStyle: 'medium', timeZone });
  dateFormats.set(timeZone, format);
  return format.format(time);
}

export const clock = (/** @type {number} */ time) => dateTime(time).slice(-8);

/** @type {(text: string, length: number) => string} */
export const cut = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

export const messageOf = (/** @type {unknown} */ error) => (error instanceof Error ? error.message : `${error}`);
