// The clients of `tally-sample.ts`, and their record of what the nodes have confirmed.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'

export interface Tally {
  readonly count: number
  readonly billed: number
  readonly unbilled: number
  readonly items: readonly string[]
  readonly tags: readonly string[]
}

export const tallyOf = async (url: string) => (await (await fetch(url)).json()) as Tally

export class TallyClients {
  /** The number of confirmed additions and removals, and of confirmed resets. */
  readonly confirmed = { writes: 0, resets: 0 }
  readonly #present = new Set<string>()
  readonly #removed = new Set<string>()
  /** The ids that every node has had, so that any node can remove them. */
  #removable: string[] = []
  readonly #requests = new Set<Promise<unknown>>()
  #additions = { tried: 0, confirmed: 0 }

  /** Writes on each of `urls()` ten times a second, until `work` has ended. Only `biller()` resets the uses. */
  async writeDuring<T>(
    work: Promise<T>,
    urls: () => readonly string[],
    biller: () => string | undefined,
  ): Promise<T> {
    const state = { isOver: false }
    const ended = work.finally(() => (state.isOver = true))
    ended.catch(() => {})
    for (let round = 0; !state.isOver; round++, await sleep(100)) {
      for (const url of urls()) {
        this.#add(url, round % 2 === 0 ? 'add' : 'add-at-majority')
        if (round % 3 === 0) this.#remove(url)
      }
      if (round % 5 === 0) this.#send(biller(), 'bill', () => this.confirmed.resets++)
    }
    await Promise.all(this.#requests)
    return ended
  }

  /** Waits until the nodes agree, and show every confirmed addition and removal, once. Returns what they show. */
  async expectAllKept(urls: readonly string[]): Promise<Tally> {
    const problems = async () => {
      const [tally, ...others] = (await Promise.all(urls.map(tallyOf))) as [Tally, ...Tally[]]
      const [items, { tried, confirmed }] = [new Set(tally.items), this.#additions]
      return {
        differing: others.filter((each) => JSON.stringify(each) !== JSON.stringify(tally)).length,
        lost: this.#present.difference(items).size,
        returned: this.#removed.intersection(items).size,
        onlyInMapOrSet: items.symmetricDifference(new Set(tally.tags)).size,
        miscounted: Math.max(0, confirmed - tally.count, tally.count - tried),
      }
    }
    await expect
      .poll(problems, { timeout: 30_000, interval: 500 })
      .toEqual({ differing: 0, lost: 0, returned: 0, onlyInMapOrSet: 0, miscounted: 0 })
    this.#removable = [...this.#present]
    return tallyOf(urls[0]!)
  }

  #add(url: string, route: string): void {
    const id = `e${this.#additions.tried++}`
    this.#send(url, `${route}/${id}`, () => {
      this.#present.add(id)
      this.#additions.confirmed++
      this.confirmed.writes++
    })
  }

  #remove(url: string): void {
    const id = this.#removable.pop()
    if (id === undefined) return
    this.#present.delete(id)
    this.#send(url, `remove/${id}`, () => (this.#removed.add(id), this.confirmed.writes++))
  }

  #send(url: string | undefined, path: string, onConfirmed: () => unknown): void {
    if (url === undefined) return
    const request = fetch(`${url}/${path}`)
      .then(async (reply) => (await reply.text()) === 'true' && onConfirmed())
      // A node that is ending refuses connections.
      .catch(() => {})
      .finally(() => this.#requests.delete(request))
    this.#requests.add(request)
  }
}
