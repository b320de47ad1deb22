// npm run docs                   builds one site of the manual and the API reference, in scripts/site/dist
// npm run docs -- --serve PORT   also serves it on this machine; the port is optional
// npm run docs -- OPTIONS        builds only the API reference, with these options of TypeDoc
// VitePress has its own lock file in scripts/site, so that other commands do not install it.
import './lib/node-version.mjs'
import { execSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { root, runNode, tools } from './lib/run.mjs'
import { setUp } from './setup.mjs'
import { apiNamesPage, writePages } from './site/pages.mjs'

const [flag, port = '7080', ...rest] = process.argv.slice(2)
if (flag === '--serve' && (!/^\d+$/.test(port) || port > 65_535 || rest.length > 0))
  fail('usage: npm run docs [-- --serve [PORT]]', 2)

const site = join(root, 'scripts/site')
const [pages, dist] = [join(site, 'pages'), join(site, 'dist')]
const api = join(root, 'scripts/api-docs/dist')

await setUp()
const typedoc = [tools.typedoc, '--options', join(root, 'scripts/api-docs')]
if (flag !== undefined && flag !== '--serve')
  process.exit((await runNode([...typedoc, ...process.argv.slice(2)], { cwd: root })).code)
await run('the API reference', ...typedoc)
installSite()
fs.rmSync(pages, { recursive: true, force: true })
try {
  writePages(root, pages)
} catch (error) {
  fail(error.message)
}
const names = JSON.parse(fs.readFileSync(join(api, 'names.json'), 'utf8'))
fs.writeFileSync(join(pages, 'api-names.md'), apiNamesPage(names))
await run('the manual', join(site, 'node_modules/vitepress/bin/vitepress.js'), 'build', site)
fs.cpSync(api, join(dist, 'api'), { recursive: true })
fs.cpSync(
  join(site, 'node_modules/@mermaid-js/tiny/dist/mermaid.tiny.js'),
  join(dist, 'mermaid.js'),
)
if (flag === undefined)
  console.log('The site is in scripts/site/dist. To read it, run: npm run docs -- --serve')
else await serveSite()

function installSite() {
  const lock = fs.readFileSync(join(site, 'package-lock.json'), 'utf8')
  const installed = join(site, 'node_modules/.installed-lock')
  if (fs.existsSync(installed) && fs.readFileSync(installed, 'utf8') === lock) return
  console.error('docs: installing VitePress ...')
  try {
    execSync(
      'npm ci --prefix . --ignore-scripts --prefer-offline --no-audit --no-fund --loglevel=error',
      {
        cwd: site,
        stdio: ['ignore', 2, 2],
        timeout: 600_000,
      },
    )
  } catch {
    fail(
      "npm ci failed in scripts/site; it needs the network, or its packages in npm's cache. The API reference alone is in scripts/api-docs/dist",
    )
  }
  fs.writeFileSync(installed, lock)
}

async function run(part, ...args) {
  console.error(`docs: building ${part} ...`)
  const { code, output } = await runNode(args, { cwd: root, capture: true })
  if (code !== 0) fail(`${part} did not build:\n${output}`)
}

/** VitePress's own preview would listen on all interfaces. */
async function serveSite() {
  const { serve } = await import('@hono/node-server')
  const { serveStatic } = await import('@hono/node-server/serve-static')
  const { Hono } = await import('hono')
  const { fetch } = new Hono().use(serveStatic({ root: dist }))
  serve({ fetch, hostname: '127.0.0.1', port: Number(port) }, (address) =>
    console.log(`The site is at http://127.0.0.1:${address.port}/. Ctrl-C stops.`),
  ).on('error', ({ code }) =>
    fail(`cannot listen on port ${port} (${code}); name another after --serve`),
  )
}

function fail(problem, code = 1) {
  console.error(`docs: ${problem}`)
  process.exit(code)
}
