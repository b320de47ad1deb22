import { readFile } from 'node:fs/promises'

export async function dashboardFile(
  name: string,
): Promise<{ readonly text: string; readonly type: string } | undefined> {
  const type = TYPES.get(name)
  if (type === undefined) return undefined
  const text = await readFile(new URL(`../../../dist/dashboard/${name}`, import.meta.url), 'utf8')
  return { text, type: `${type}; charset=utf-8` }
}

/** Returns `troupe/client` as one module, for pages without a bundler. */
export async function browserClient(): Promise<{ readonly text: string; readonly type: string }> {
  client ??= await readFile(new URL('../../../dist/dashboard/client.js', import.meta.url), 'utf8')
  return { text: client, type: 'text/javascript; charset=utf-8' }
}

let client: string | undefined
const TYPES = new Map([
  ['index.html', 'text/html'],
  ['dashboard.js', 'text/javascript'],
  ['dashboard.css', 'text/css'],
])
