import { build } from 'esbuild'
import type { RequestListener } from 'node:http'
import { basename, extname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Round } from '../round.ts'

export async function pageRoutes(
  round: Round,
  devices: readonly string[],
): Promise<RequestListener> {
  const { outputFiles } = await build({
    absWorkingDir: fileURLToPath(new URL('../../browser', import.meta.url)),
    entryPoints: ['index.html', 'page.tsx', 'page.css', 'service-worker.js'],
    define: { ROUND: JSON.stringify(round), DEVICES: JSON.stringify(devices) },
    conditions: ['@troupe/source'],
    loader: { '.html': 'copy' },
    outdir: 'out',
    bundle: true,
    format: 'esm',
    write: false,
  })
  const files = new Map(outputFiles.map((file) => [`/${basename(file.path)}`, file]))
  return ({ url = '' }, response) => {
    const [path = ''] = url.split('?')
    const file = files.get(path === '/' ? '/index.html' : path)
    if (file === undefined) response.writeHead(404).end()
    else response.writeHead(200, { 'content-type': TYPES[extname(file.path)] }).end(file.contents)
  }
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript',
  '.css': 'text/css',
}
