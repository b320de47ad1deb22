import type { Hono } from 'hono'
import { createRequire } from 'node:module'
import { fileRoutes, pageFile } from '../static-files.ts'

export function pageRoutes(): Hono {
  const require = createRequire(import.meta.url)
  return fileRoutes({
    '/': pageFile('index.html'),
    '/uplot.js': require.resolve('uplot/dist/uPlot.esm.js'),
    '/uplot.css': require.resolve('uplot/dist/uPlot.min.css'),
    ...Object.fromEntries(ASSETS.map((name) => [`/${name}`, pageFile(name)])),
  })
}

const ASSETS = [
  'page.css',
  'icon.svg',
  'page.js',
  'admin.js',
  'api.js',
  'campaigns.js',
  'cluster.js',
  'dom.js',
  'report.js',
  'sites.js',
]
