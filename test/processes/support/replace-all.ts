// Replaces all nodes of `churn-sample.ts` at once, as `kubectl delete pods --all` does.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { troupe } from './troupe-command.ts'

/** A folder with the app, and the checkout whose command runs it. */
export interface Release {
  readonly project: string
  readonly checkout: string
}

export function launch({ project, checkout }: Release, store: string) {
  const flags = ['start', '--port', '0', '--host', '127.0.0.1', '--drain-ms', '0']
  const command = troupe(project, flags, { TROUPE_STORE: store }, checkout)
  const hasSlot = command.line('the node has a slot')
  const url = hasSlot
    .then(() => command.line('node is ready'))
    .then((line) => `http://127.0.0.1:${JSON.parse(line).port}`)
  url.catch(() => {})
  return {
    ...command,
    hasSlot,
    url,
    get: async (path = '/') => (await fetch((await url) + path)).text(),
  }
}

export type Launched = ReturnType<typeof launch>

/**
 * Runs three nodes of each release in turn, and checks that each node is ready with the confirmed flag and the exact
 * count. The old nodes get their signal while the new ones join. With `kills`, some of each are killed instead, and the
 * new ones start again. Returns the number of killed joiners.
 */
export async function replaceAll(
  releases: readonly Release[],
  store: string,
  { seed, kills }: { readonly seed: number; readonly kills: boolean },
): Promise<number> {
  let state = seed
  const below = (bound: number) => (state = (state * 48_271) % 2_147_483_647) % bound
  const all: Launched[] = []
  let killed = 0
  const start = (release: Release) => all[all.push(launch(release, store)) - 1]!

  /** Starts a node again until it is ready, as a process manager does. */
  async function supervise(release: Release, first: Launched, killAfterMs?: number) {
    if (killAfterMs !== undefined) {
      await first.hasSlot.catch(() => {})
      await sleep(killAfterMs)
      await first.stop('SIGKILL')
      killed++
    }
    let node = killAfterMs === undefined ? first : start(release)
    for (let attempt = 1; attempt < 4; attempt++) {
      if (await node.url.catch(() => false)) break
      await node.stop('SIGKILL')
      node = start(release)
    }
    await node.url
    return node
  }

  try {
    let nodes: Launched[] = []
    for (const [round, release] of releases.entries()) {
      const joiners = [start(release), start(release), start(release)]
      const ready = Promise.all(
        joiners.map(async (joiner) => {
          const isKilled = kills && round > 0 && below(3) === 0
          const node = await supervise(release, joiner, isKilled ? below(1_200) : undefined)
          if (round > 0) expect(await node.get()).toBe(`round-${round - 1} ${3 * round}`)
          return node
        }),
      )
      ready.catch(() => {})
      await Promise.any(joiners.map(({ hasSlot }) => hasSlot))
      await sleep(below(2) * below(700))
      const signal = () => (kills && below(4) === 0 ? 'SIGKILL' : 'SIGTERM')
      await Promise.all(nodes.map((node) => node.stop(signal())))
      nodes = await ready
      for (const node of nodes)
        expect(await node.get(`/round-${round}`)).toBe('UpdateSuccess,UpdateSuccess')
    }
    const last = `round-${releases.length - 1} ${3 * releases.length}`
    for (const node of nodes) await expect.poll(() => node.get(), { timeout: 20_000 }).toBe(last)
  } finally {
    await Promise.all(all.map((node) => node.stop('SIGKILL')))
  }
  const logs = await Promise.all(all.map(async ({ ended }) => (await ended).output))
  expect(logs.join('\n')).not.toMatch(/stored copy in another|were discarded|stale durable keys/)
  return killed
}
