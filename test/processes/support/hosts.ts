/** Runs the manual's programs that start a node inside another server. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'troupe/client'
import { onTestFinished } from 'vitest'
import type { Untyped } from '../../repo/fault-claims/manual-app.ts'
import { root } from '../../repo/repository.ts'

/** Returns the block of a page under `docs/` whose fence is followed by `tag`, such as `ts fastify`. */
export function manualBlock(page: string, tag: string): string {
  const text = readFileSync(join(root, 'docs', page), 'utf8')
  const [, code] = new RegExp(`^\`\`\`${tag}\\n(.*?)^\`\`\`$`, 'ms').exec(text) ?? []
  if (code === undefined) throw new Error(`docs/${page} has no block tagged ${tag}`)
  return code
}

/** Writes an `app.ts` whose counter every user may watch. */
export function writeApp(folder: string): void {
  const app = `
    import { defineApp, entity } from 'troupe'
    const counter = entity('counter', {
      state: 0,
      methods: { add: (self) => ++self.state },
      queries: { get: (self) => self.state },
      access: { get: () => true },
    })
    export default defineApp({ name: 'shop', entities: { counter }, authenticate: () => ({ id: 'ann' }) })`
  writeFileSync(join(folder, 'app.ts'), app)
}

/** Opens a watch that lasts until the test ends. Resolves with its first result. */
export async function openWatch(url: string): Promise<number> {
  const closed = new AbortController()
  onTestFinished(() => closed.abort())
  const client: Untyped = connect(url, { userToken: 'ann', signal: closed.signal })
  return (await client.counter.watch('a').get()[Symbol.asyncIterator]().next()).value
}
