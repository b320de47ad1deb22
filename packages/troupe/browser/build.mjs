// Bundles the dashboard, with the licenses of the libraries in it, and the browser client into dist/dashboard.
import { build } from 'esbuild'
import { readFileSync } from 'node:fs'

const license = (name) =>
  readFileSync(new URL('LICENSE', import.meta.resolve(`${name}/package.json`)), 'utf8')

await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: ['dashboard.tsx', 'dashboard.css', 'index.html'],
  loader: { '.html': 'copy' },
  outdir: '../dist/dashboard',
  bundle: true,
  minify: true,
  format: 'esm',
  footer: { js: ['preact', 'uplot'].map((name) => `/* ${name}\n${license(name)}*/`).join('\n') },
})

await build({
  absWorkingDir: import.meta.dirname,
  entryPoints: ['../src/client.ts'],
  outdir: '../dist/dashboard',
  bundle: true,
  minify: true,
  format: 'esm',
})
