/**
 * Clients that read streams and indexes. A read may take several pages, so it is compared with all the versions
 * that the store held while it ran.
 */
import assert from 'node:assert/strict'
import { inspect, isDeepStrictEqual } from 'node:util'
import type { EntityClient, FindOptions } from 'troupe'
import type { Shape } from '../../packages/troupe/src/api/entity.ts'
import type { History, Version } from './app-data-history.ts'
import {
  type BoxState,
  compareTuples,
  emptyContents,
  expectedStream,
  type Numbered,
  selected,
  type Tuple,
} from './app-data-model.ts'
import { brief, optionsAt } from './app-data-steps.ts'
import { BOXES, type Search, type StreamRead } from './app-data-workload.ts'

type Boxes = EntityClient<
  unknown,
  Shape<BoxState, Record<string, string>, Record<string, () => Tuple>>
>

export interface Reader {
  readonly history: History
  readonly boxes: Boxes
  readonly sleep: (ms: number) => Promise<void>
}

/** What a reader may be told while nodes or the store are away. */
const UNAVAILABLE = /^(NODE_STOPPED|NODE_IS_DOWN|STORE_UNAVAILABLE)$/
const ABSENT = emptyContents('')

/** Returns the code of its error, if it got one. */
export async function readStream(
  { history, boxes, sleep }: Reader,
  { box, name, position, pauseMs }: Omit<StreamRead, 'atMs' | 'node'>,
): Promise<string | undefined> {
  const since = watch(history, box)
  const options = optionsAt(position, since()[0]?.contents.streams[name].entries.length ?? 0)
  const found: Numbered[] = []
  let bytes = 0
  const code = await codeOf(async () => {
    for await (const { seq, entry } of boxes.stream(box, name, options)) {
      bytes += entry.length
      if (found.push([seq, entry]) === 1 && pauseMs > 0) await sleep(pauseMs)
    }
  })
  const versions = since().map((version) => version?.contents ?? ABSENT)
  const label = `stream ${name} of box ${box} ${inspect(options)} gave ${brief(found)} and ${code}`
  const isRight = versions.some(({ streams }) => {
    const expected = expectedStream(streams[name], options)
    if (expected === 'STREAM_TRIMMED') return false
    return isDeepStrictEqual(found, code === undefined ? expected : expected.slice(0, found.length))
  })
  assert.ok(isRight || (code !== undefined && found.length === 0), `${label}, which it never held`)
  if (code === 'STREAM_TRIMMED') {
    const at = found.at(-1)?.[0] ?? options.after ?? Infinity
    const isBehind = versions.some(({ streams }) => streams[name].trimmed > at)
    assert.ok(isBehind, `${label}, but the reader was not behind a trim`)
  } else if (code === 'STREAM_RESET')
    assert.ok(
      versions.some(({ era }) => era !== versions[0]!.era),
      `${label}, but it was not deleted`,
    )
  else if (code !== undefined) assert.match(code, UNAVAILABLE, label)
  if (code === undefined)
    history.count(bytes > 1_500_000 ? 'client read several pages' : 'client read')
  else if (found.length > 0 && !UNAVAILABLE.test(code)) history.count(`${code} between pages`)
  return code
}

/** Follows the cursors to the end. Returns the code of its error, if it got one. */
export async function search(
  { history, boxes, sleep }: Reader,
  { query, pauseMs }: Pick<Search, 'query' | 'pauseMs'>,
): Promise<string | undefined> {
  const { index, prefix, ...options } = query
  const since = new Map(BOXES.map((box) => [box, watch(history, box)]))
  const found: { id: string; state: BoxState }[] = []
  const label = `find ${inspect(query, { breakLength: Infinity })}`
  const code = await codeOf(async () => {
    for (let after: FindOptions['after'], isFull = true; isFull;) {
      let count = 0
      if (after !== undefined) await sleep(pauseMs)
      for await (const each of boxes.find(index, prefix, { ...options, after })) {
        found.push(each)
        after = each.cursor
        assert.ok(++count <= (query.limit ?? Infinity), `${label} exceeded its limit`)
        assert.ok(found.length < 200, `${label} does not end`)
      }
      isFull = count === query.limit
      if (isFull) history.count('find with a cursor')
    }
  })
  let previous: Tuple | undefined
  const seen = new Set<string>()
  for (const { id, state } of found) {
    const tuple = selected(query, state)
    const wasStored = since.get(id)!().some((each) =>
      isDeepStrictEqual(each?.contents.state, state),
    )
    assert.ok(wasStored, `${label} gave box ${id} with ${brief(state)}, which was not stored`)
    assert.ok(tuple, `${label} gave box ${id} with ${brief(state)}, which does not match`)
    const order = previous ? compareTuples(previous, tuple) * (query.reverse ? -1 : 1) : 0
    assert.ok(order <= 0, `${label} is out of order at box ${id}`)
    assert.ok(!seen.has(brief([id, tuple])), `${label} gave box ${id} twice`)
    seen.add(brief([id, tuple]))
    previous = tuple
  }
  if (code !== undefined) {
    const isRefused = index === 'bySize' && code === 'UNKNOWN_INDEX'
    if (code === 'INDEX_INCOMPLETE') history.count(`${index} refused`)
    else assert.ok(isRefused || UNAVAILABLE.test(code), `${label} failed with ${code}`)
    return code
  }
  for (const [id, versions] of since) {
    const [first, ...later] = versions().map((each) => selected(query, each?.contents.state))
    if (first !== undefined && later.every((each) => isDeepStrictEqual(each, first)))
      assert.ok(seen.has(brief([id, first])), `${label} missed box ${id}`)
  }
  if (found.length > 0) history.count(`${index} found`)
  return undefined
}

/** Returns the versions of a box from now on. */
function watch(history: History, box: string): () => Version[] {
  const from = history.versionsOf(box).length - 1
  return () => history.versionsOf(box).slice(from)
}

async function codeOf(read: () => Promise<void>): Promise<string | undefined> {
  try {
    await read()
    return undefined
  } catch (error) {
    const { code } = error as { code?: string }
    if (code === undefined || error instanceof assert.AssertionError) throw error
    return code
  }
}
