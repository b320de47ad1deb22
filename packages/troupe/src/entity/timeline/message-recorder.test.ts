import type { TracedMessage } from '@troupe/actor/spi'
import { expect, it } from 'vitest'
import { MessageRecorder } from './message-recorder.ts'
import { shown } from './text.ts'
import { Timeline } from './timeline.ts'

/** A node on a stopped clock, and the timeline that collects from it. */
function nodeOf(node: string, timeline = new Timeline()) {
  const platform = { clock: { wallMs: () => 0, monotonicMs: () => 0 } }
  const recorder = new MessageRecorder({ platform, uid: node } as never, node)
  let count = 0
  const begin = (type: string, more: Partial<TracedMessage> = {}) =>
    recorder.received({
      id: `${node}@${++count}`,
      node,
      to: 'cart/1',
      sender: undefined,
      message: { type },
      type,
      flow: type,
      outcome: 'Handled',
      ...more,
    })
  const collect = () => {
    const { events, dropped } = recorder.collect()
    for (const event of structuredClone(events)) timeline.add(event)
    return { dropped, entries: timeline.select({ withActors: true }).entries.map(shown) }
  }
  return { recorder, timeline, begin, collect }
}

it('MessageRecorder updates an already collected timeline entry from running to done when the message finishes', () => {
  const { recorder, begin, collect } = nodeOf('a')
  const [finish, write] = [begin('Add'), recorder.wrote('ads', 'WriteMajority', undefined)]
  expect(collect().entries).toMatchObject([{ status: 'running' }, { status: 'running' }])
  finish()
  write?.ended('Timeout')
  collect()
  write?.acknowledged('b')
  expect(collect().entries).toMatchObject([
    { type: 'cart', id: '1', name: 'Add', status: 'done' },
    { id: 'ads', status: 'unconfirmed', acknowledgements: [{ node: 'b' }] },
  ])
})

it('MessageRecorder changes the timeline entry of a stashed message from done to failed if the message fails later', () => {
  const { recorder, begin, collect } = nodeOf('a')
  begin('Add')()
  collect()
  const same = {
    id: 'a@1',
    node: 'a',
    to: 'cart/1',
    sender: undefined,
    message: 'Add',
    type: 'Add',
    flow: 'Add',
  }
  recorder.handledLater({ ...same, outcome: 'Failed', problem: new Error('no price') })
  expect(collect().entries).toMatchObject([{ status: 'failed', error: { message: 'no price' } }])
  expect(recorder.reports).toMatchObject([{ calls: 1, errors: 1 }])
})

it('MessageRecorder retains the entries of rare and failed messages when a frequent message overflows its buffer', () => {
  const { recorder, timeline, begin, collect } = nodeOf('a')
  begin('Pause')()
  begin('Tick', { outcome: 'Failed', problem: new Error('no rate') })()
  for (let i = 0; i < 5_000; i++) begin('Tick')()
  expect(collect().dropped).toBeGreaterThan(3_000)
  for (let i = 0; i < 900; i++) begin('Tick')()
  const { entries } = collect()
  expect(entries.length).toBeLessThanOrEqual(1_001)
  expect(entries.filter(({ name, error }) => name === 'Pause' || error)).toHaveLength(2)
  expect(timeline.select({ withActors: true, onlyFailures: true }).count).toBe(1)
  expect(timeline.select().count).toBe(0)
  expect(recorder.reports).toMatchObject([
    { name: 'Pause', calls: 1 },
    { type: 'cart', name: 'Tick', calls: 5_901, errors: 1 },
  ])
})

it('MessageRecorder limits the number of timeline entries for large messages, and the number of reported message names', () => {
  const { recorder, begin, collect } = nodeOf('a')
  const message = { text: 'x'.repeat(1_000_000) }
  for (let i = 0; i < 1_000; i++) begin(`Order${i}`, { message })()
  const { entries, dropped } = collect()
  expect([entries.length, dropped, recorder.reports.length]).toEqual([8, 992, 501])
  expect(entries[0]?.args).toHaveLength(501)
})

it('the call timeline lists a message before the write that it caused on another node, even if the write is reported first', () => {
  const a = nodeOf('a')
  const b = nodeOf('b', a.timeline)
  a.begin('Pause')()
  b.recorder.wrote('ads', 'WriteLocal', { name: 'cart/1', node: 'a', cause: 'a@1', flow: 'Pause' })
  b.collect()
  expect(a.collect().entries).toMatchObject([{ name: 'Pause', writes: 1 }, { name: 'WriteLocal' }])
})

it('MessageRecorder records a message that has no type name under a generic name such as "(reply)" or "(number)"', () => {
  const { recorder, begin, collect } = nodeOf('a')
  for (const [type, message] of [
    ['number', 3],
    ['id-1', 'id-1'],
    ['id-2', 'id-2'],
    ['Array', [1]],
    ['Bid', { type: 'Bid' }],
    ['Charged', 'Charged'],
  ])
    begin(type as string, { message, isReply: true })()
  for (const [type, message] of [
    ['number', 4],
    ['Tick', 'Tick'],
    ['id-3', 'id-3'],
    ['', ''],
    ['string', 'x'.repeat(101)],
    ['object', { type: 'object' }],
  ])
    begin(type as string, { message })()
  expect(recorder.reports.map(({ name, calls }) => `${name} ${calls}`)).toEqual([
    '(reply) 4',
    'Bid 1',
    'Charged 1',
    '(number) 1',
    'Tick 1',
    '(string) 3',
    'object 1',
  ])
  expect(
    collect()
      .entries.map(({ name, args }) => `${name} ${args}`.trim())
      .sort(),
  ).toEqual([
    '(number) 4',
    '(reply) "id-1"',
    '(reply) "id-2"',
    '(reply) 3',
    '(reply) [ 1 ]',
    '(string) ""',
    '(string) "id-3"',
    `(string) "${'x'.repeat(101)}"`,
    'Bid',
    'Charged',
    'Tick',
    'object',
  ])
})

it("MessageRecorder masks a URL's password in an error and its stack", () => {
  const { begin, collect } = nodeOf('a')
  begin('Open', { outcome: 'Failed', problem: new Error('no postgres://shop:hunter2@db/shop') })()
  const { entries } = collect()
  expect(entries).toMatchObject([{ errorText: 'Error: no postgres://shop:***@db/shop' }])
  expect(JSON.stringify(entries)).not.toContain('hunter2')
})
