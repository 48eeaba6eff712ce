// Presses Run in the page's SQL editor for each script, by the page's own modules and in one session.
// Usage: node editor.mjs URL SCRIPT... Prints the last result as JSON.

const [url, ...scripts] = process.argv.slice(2);
const nothing = () => {};
const storage = { getItem: () => null, setItem: nothing };
Object.assign(globalThis, {
  location: new URL(url),
  document: { baseURI: url, addEventListener: nothing },
  addEventListener: nothing,
  requestAnimationFrame: nothing,
  sessionStorage: storage,
  localStorage: storage,
});

const { runScript, query } = await import('../../web/page/views/sql/query.js');
for (const script of scripts) await runScript(script);
process.stdout.write(JSON.stringify(query.run.error?.message ?? query.run.result.rows), () => process.exit());
