// The `ad-takedowns` fixture: a catalog that knows whether a file or the API took each item down.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { startAdServer } from './ad-server.ts'

type Statuses = Readonly<Record<string, 'Active' | 'Paused'>>

export const RELOADING_NODE = 'reloader'
export const ALL_ACTIVE = {
  'paused-at-start': 'Active',
  'paused-by-api-too': 'Active',
  'removed-by-reload': 'Active',
} as const

function writeCatalog(folder: string, statuses: Statuses): string {
  const campaigns = Object.entries(statuses).map(([campaignId, status]) => ({
    campaignId,
    name: campaignId,
    status,
    maxCpmMicros: 4e6,
    dailyBudgetMicros: 1e9,
    creatives: [
      { creativeId: `${campaignId}-box`, width: 300, height: 250, landingUrl: '/landing' },
    ],
  }))
  const slots = [{ slotId: 'side', width: 300, height: 250 }]
  const sites = [{ siteId: 'news', floorCpmMicros: 500_000, slots }]
  const file = join(folder, 'catalog.json')
  writeFileSync(file, JSON.stringify({ campaigns, sites }))
  return file
}

/** Starts the node `name` with a catalog file of these campaigns. */
export async function startWithFile(
  checkout: string,
  folder: string,
  name: string,
  file: Statuses,
) {
  const node = { name, catalogFile: writeCatalog(folder, file) }
  const server = await startAdServer(checkout, join(folder, 'store'), node)
  async function statuses(): Promise<Statuses> {
    const catalog: { campaigns: { campaignId: string; status?: Statuses[string] }[] } =
      await server.admin('catalog')
    return Object.fromEntries(
      catalog.campaigns.map(({ campaignId, status = 'Active' }) => [campaignId, status]),
    )
  }
  return { ...server, statuses }
}

/** Takes each campaign down as its id says. After a takedown by the API, no origin can be inferred. */
export async function takeDown(checkout: string, folder: string): Promise<Statuses> {
  const paused = { 'paused-at-start': 'Paused', 'paused-by-api-too': 'Paused' } as const
  const server = await startWithFile(checkout, folder, RELOADING_NODE, { ...ALL_ACTIVE, ...paused })
  try {
    await server.admin('campaigns/paused-by-api-too/pause', 'POST')
    writeCatalog(folder, paused)
    await server.admin('catalog/reload', 'POST')
    return await server.statuses()
  } finally {
    await server.stop()
  }
}
