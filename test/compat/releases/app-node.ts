import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import type app from './app.ts'
import { checkoutOf, RELEASE } from './releases.ts'
import { installApp, type Side } from './sides.ts'

export const TOKEN = 'the-token-of-the-tests'

export type AppNode = Awaited<ReturnType<typeof startAppNode>>

/** Runs `app.ts` with the `troupe start` of `side`. Its `client` is the released `connect()`. */
export async function startAppNode(
  side: Side,
  store: string,
  variables: Record<string, string> = {},
) {
  const client = join(checkoutOf(RELEASE), 'packages/troupe/dist/client.js')
  const released: typeof import('troupe/client') = createRequire(import.meta.url)(client)
  installApp(side, readFileSync(join(import.meta.dirname, 'app.ts'), 'utf8'))
  const node = await troupeStart(
    side.project,
    {
      SIDE: side.name,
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
