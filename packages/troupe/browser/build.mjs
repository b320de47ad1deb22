// Bundles the dashboard and the browser client, with the licenses of the libraries in them, into dist/dashboard.
import { build } from 'esbuild'
import { readFileSync } from 'node:fs'
import { dirname } from 'node:path'

/** Each argument is a package's name, followed by a file in its root folder. */
const licenses = (...files) => ({
  js: files
    .map(
      (file) =>
        `/* ${dirname(file)}\n${readFileSync(new URL('LICENSE', import.meta.resolve(file)), 'utf8')}*/`,
    )
    .join('\n'),
})
const BYTES = '@exodus/bytes/base64.js'

await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: ['dashboard.tsx', 'dashboard.css', 'index.html'],
  loader: { '.html': 'copy' },
  outdir: '../dist/dashboard',
  bundle: true,
  minify: true,
  format: 'esm',
  footer: licenses('preact/package.json', 'uplot/package.json', BYTES),
})

await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: ['../src/client.ts'],
  outdir: '../dist/dashboard',
  bundle: true,
  minify: true,
  format: 'esm',
  footer: licenses(BYTES),
})
