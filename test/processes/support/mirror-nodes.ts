// Starts nodes of `mirror-sample.ts`, and compares their mirrors with PostgreSQL.
import { connect } from 'troupe/client'
import { expect, onTestFinished, vi } from 'vitest'
import type sample from './mirror-sample.ts'
import { sql } from './postgres-copies.ts'
import { troupeStart } from './troupe-command.ts'

type Prices = Record<string, number>
export type Release = keyof typeof QUERIES
export type MirrorNode = Awaited<ReturnType<typeof startNode>>

const TOKEN = 'the-token-of-the-mirror-tests'
const LOTS =
  "(select id, (state->>'cents')::int as cents, (state->>'isOpen')::boolean as open from troupe.entity_states where type = 'lot') as lots"
/** The function of each release, in SQL. */
const QUERIES = {
  open: `select id, cents from ${LOTS} where open`,
  even: `select id, -cents as cents from ${LOTS} where cents % 2 = 0`,
}

export function variablesOf(store: string): Record<string, string> {
  return { TROUPE_STORE: store, TROUPE_TOKEN: TOKEN, TROUPE_ADVERTISED_HOST: '127.0.0.1' }
}

export async function startNode(project: string, store: string, variables = {}) {
  const node = await troupeStart(project, { ...variablesOf(store), ...variables })
  onTestFinished(async () => void (await node.stop('SIGKILL')))
  return {
    ...node,
    client: connect<typeof sample>(node.url, { token: TOKEN }),
    async read() {
      const response = await fetch(node.url)
      return (await response.json()) as {
        prices: Prices
        atSetup: { prices: Prices; scans: number }
      }
    },
  }
}

export async function storedPrices(store: string, release: Release): Promise<Prices> {
  const rows = await sql(store, QUERIES[release])
  return Object.fromEntries(rows.map(({ id, cents }) => [id, cents]))
}

/** Waits until each node shows what PostgreSQL has, and returns that. */
export async function expectMirrored(
  nodes: readonly MirrorNode[],
  store: string,
  release: Release,
): Promise<Prices> {
  const compare = async () => {
    const stored = await storedPrices(store, release)
    for (const node of nodes) expect((await node.read()).prices).toEqual(stored)
    return stored
  }
  return await vi.waitFor(compare, { timeout: 120_000, interval: 200 })
}
