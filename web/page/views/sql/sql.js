// The SQL view: the catalog, the editor and the result.

import { call, maySubmit } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { plural } from '../../lib/format.js';
import { ask, field, newKey } from '../../ui/dialog.js';
import { button, empty, heading, message, panel } from '../../ui/parts.js';
import { catalogView, refreshCatalog } from './catalog.js';
import { editorView, selection, text } from './editor.js';
import { CANCEL } from './gateway.js';
import { locate, query, runScript } from './query.js';
import { errorView, resultsView } from './results.js';

export function sqlView() {
  if (!maySubmit()) {
    return [heading('SQL'), empty('Your role cannot run SQL', message('It takes a token with the role `submit`.'))];
  }
  const isBlank = text().trim() === '';
  const tools = [
    button('Submit as a job…', submit, { disabled: isBlank }),
    query.run?.ended === null
      ? button('Stop', () => query.run?.stop.abort(CANCEL), { class: 'danger' })
      : button('Run', run, { class: 'primary', disabled: isBlank, title: 'Ctrl+Enter' }),
  ];
  return [
    heading('SQL'),
    h('div.workbench', {},
      h('div.stack', {}, panel('Script', tools, editorView(run), errorView()), resultsView()),
      catalogView()),
  ];
}

const run = () => runScript(text(), ...selection()).then(refreshCatalog);

function submit() {
  const [script, idempotencyKey] = [text(), newKey()];
  ask({
    title: 'Submit the script as a job?',
    content: [
      h('p', {}, 'The whole script runs on the cluster, also after you close this page. It has a session of its ',
        'own, so it must declare the temporary tables and options that it needs.'),
      field('Job name (optional)', 'name'),
    ],
    confirm: 'Submit',
    run: async ({ name }) => {
      const request = { script, name: name || undefined, idempotencyKey };
      const { jobs } = await call('POST', '/sql/jobs', request).catch((error) => {
        throw new Error(locate(error, script).message);
      });
      if (jobs.length > 0) location.hash = `#/jobs/${jobs[0].jobid}`;
      return `The script has ${plural(jobs.length, 'job')}.`;
    },
  });
}
