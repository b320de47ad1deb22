import { copyFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import type app from './app.ts'
import { checkoutOf, isAtLeast } from './releases.ts'
import type { Side } from './sides.ts'

export const TOKEN = 'compat'

/** Whether a release has collections, streams, indexes, tasks, subscriptions and the repair routes. */
export const hasRows = (release: string): boolean => isAtLeast(release, '0.3.0')

export type AppNode = Awaited<ReturnType<typeof startAppNode>>

/** Runs `app.ts` with the `troupe start` of `side`. Its `client` is the released `connect()`. */
export async function startAppNode(
  side: Side,
  store: string,
  variables: Record<string, string> = {},
) {
  const client = join(checkoutOf(side.release), 'packages/troupe/dist/client.js')
  const released: typeof import('troupe/client') = createRequire(import.meta.url)(client)
  copyFileSync(join(import.meta.dirname, 'app.ts'), join(side.project, 'app.ts'))
  const node = await troupeStart(
    side.project,
    {
      SIDE: side.name,
      HAS_ROWS: `${hasRows(side.release)}`,
      TROUPE_STORE: store,
      TROUPE_TOKEN: TOKEN,
      ...variables,
    },
    side.checkout,
  )
  async function own(method: string) {
    const response = await fetch(node.url, { method })
    return (await response.json()) as { members: string[]; visits?: number }
  }
  return {
    ...node,
    client: released.connect<typeof app>(node.url, { token: TOKEN }),
    view: () => own('GET'),
    /** Increments a durable key on a majority. */
    visit: () => own('POST'),
  }
}
