import { defineApp } from 'troupe'
import type { Logger } from 'troupe/actor'
import { Derive, ORSetKey } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const Tags = ORSetKey.create<string>('tags')

/** Creates a logger that collects the messages of warnings and errors. */
function recorder(): { logger: Logger; warnings: unknown[] } {
  const warnings: unknown[] = []
  const warn = (_: object, message?: string) => void warnings.push(message)
  const logger: Logger = {
    trace() {},
    debug() {},
    info() {},
    warn,
    error: warn,
    child: () => logger,
  }
  return { logger, warnings }
}

describe('Derive.fold in a test app', () => {
  type List = readonly string[]
  type Fold = { initial: List; add(list: List, tag: string): List }

  /** Returns the fold's result after three additions and a removal, in a strict test. */
  async function resultOf(fold: Fold, logger: Logger) {
    await using t = await testApp(defineApp({ name: 'shop' }), {
      nodes: 1,
      logger,
      strict: 'warnings',
    })
    const [{ data }] = t.nodes
    const Folded = Derive.fold(Tags, fold)
    data.subscribe(Folded, () => {})
    for (const tag of ['a', 'b', 'c']) {
      await data.update(Tags, (tags) => tags.add(tag))
      await t.clock.advance(10)
    }
    await data.update(Tags, (tags) => tags.remove('b'))
    const result = data.read(Folded)?.value
    expect(t.errors).toEqual([])
    return result
  }

  it('logs nothing if the fold returns a frozen or an unchanged accumulator', async () => {
    const { logger, warnings } = recorder()
    const add = (list: List, tag: string) => (tag === 'a' ? list : Object.freeze([...list, tag]))
    expect(await resultOf({ initial: Object.freeze([]), add }, logger)).toEqual(['c'])
    expect(warnings).toEqual([])
  })

  it('passes a strict test if the fold changes its initial value, but has the right result', async () => {
    const add = (list: List, tag: string) => {
      ;(list as string[]).push(tag)
      return [...new Set(list)]
    }
    expect(await resultOf({ initial: [], add }, recorder().logger)).toEqual(['a', 'c'])
  })
})
