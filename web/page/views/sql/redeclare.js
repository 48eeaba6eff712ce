// Lets a script run again in the same session: its `CREATE` replaces what an earlier run has declared.
// Nothing that outlives the session is dropped.

import { ApiError } from '../../lib/api.js';
import { withoutComments } from '../../lib/sql.js';
import { rowsOf } from './gateway.js';

const KIND = /(TEMPORARY\s+(?:SYSTEM\s+)?)?(?:TABLE|VIEW|FUNCTION|MODEL|(DATABASE|CATALOG))/;
const NAME = /(?:`[^`]*`|"[^"]*"|[\p{L}\d_$]|\s*\.\s*)+/u;
const CREATE = new RegExp(`^CREATE\\s+(${KIND.source}\\s+(${NAME.source}))`, 'iu');

/** @type {Set<string>} The statements that have created a database or a catalog. */
const containers = new Set();

/**
 * Calls `run` for a statement. `declared` collects the objects of this run, for which a second `CREATE` fails.
 * @type {(statement: string, declared: Set<string>, run: () => Promise<void>) => Promise<void>}
 */
export async function redeclaring(statement, declared, run) {
  const [, object, temporary, container, name] = CREATE.exec(withoutComments(statement)) ?? [];
  if (!object) return run();
  try {
    await run();
  } catch (error) {
    if (!(error instanceof ApiError) || !error.message.includes('exists already') || declared.has(object)) throw error;
    if (container ? !containers.has(statement) : !temporary && !(await isOfSession(name))) throw error;
    if (!container) await rowsOf(`DROP ${object}`).then(run);
  }
  declared.add(object);
  if (container) containers.add(statement);
}

/** @param {string} name */
async function isOfSession(name) {
  // A dot in quotes may make a short name look full, and so the current catalog is always checked.
  const [[current]] = await rowsOf('SHOW CURRENT CATALOG');
  return current === 'default_catalog' && (name.split('.').length < 3 || /^(`?)default_catalog\1\./.test(name));
}
