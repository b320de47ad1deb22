// The app of the `rows` fixtures: `fillDepot` runs on the release, and the tests open what it left.
import assert from 'node:assert/strict'
import { on, once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodePlatform } from '@troupe/actor'
import { CapturedLogs } from '@troupe/testkit'
import { defineApp, entity, serveLive, start, UserError } from 'troupe'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { recordsOf } from '../../packages/troupe/src/store/open-store.ts'
import type { Records } from '../../packages/troupe/src/store/coordination/records.ts'
import { labelOf } from '../../packages/troupe/src/crash-guard/attribution.ts'
import { CulpritList, keyOf } from '../../packages/troupe/src/crash-guard/culprit-list.ts'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import { decode } from '../../packages/troupe/src/values.ts'
import type { Place } from './formats.ts'
import { FAR_FUTURE, storeOf, VALUE } from './shop.ts'

/** More reminders and sends than a record holds. */
export const MANY: number[] = [...Array(70).keys()]
/** Their results are more than the receipt log holds. */
export const LARGE_CALLS: number[] = [...Array(12).keys()]
export const largeResult = (count: number): string => `${count}`.padEnd(50_000, 'é')
/** In the order of their UTF-8 bytes. The last is hashed in the row keys of reminders and tasks. */
export const KEYS: string[] = ['', 'a/b', 'größe']
/** In the order of the index. */
export const RANKS: (boolean | number | Date | string)[] = [true, -1.5, 2, new Date(1e12), 'é']

export const CULPRIT = { node: 'uid of a node', at: 1.75e12, reason: 'blocked node-1' }
export const culpritKey = (): string =>
  keyOf(labelOf({ entity: 'shelf|größe', name: 'put', attemptId: 'call 1', isRetry: true }))

/** While `isHeld`, reminders, sends and tasks fail or hang, so they stay in the store. */
function defineDepot(isHeld: boolean) {
  const failIfHeld = (): void => {
    if (isHeld) throw new UserError('HELD', 'held back for the fixture')
  }
  const shelf = entity('shelf', {
    state: { rank: undefined as (typeof RANKS)[number] | undefined },
    collections: { items: {} as unknown },
    streams: { log: {} as unknown },
    indexes: { byRank: ({ rank }) => (rank === undefined ? undefined : ['all', rank]) },
    access: { log: () => true, rankOf: () => true, item: () => true },
    schemas: { item: [z.string()] },
    queries: { rankOf: (self) => self.state.rank },
    methods: {
      put(self, key: string, value: unknown) {
        self.collection('items').set(key, value)
        return self.append('log', { key, value })
      },
      async item(self, key: string) {
        const item = await self.collection('items').get(key)
        if (item === undefined) throw new UserError('NO_ITEM', 'no such item', { key })
        return item
      },
      async items(self) {
        const items: unknown[] = []
        for await (const item of self.collection('items').entries()) items.push(item)
        return items
      },
      drop(self, key: string, upTo: number) {
        self.collection('items').delete(key)
        self.trim('log', upTo)
      },
      rank: (self, rank: (typeof RANKS)[number]) => void (self.state.rank = rank),
      remove: (self) => self.delete(),
    },
  })
  const ledger = entity('ledger', {
    state: [] as unknown[],
    methods: {
      note: (self, entry: unknown) => self.state.push(entry),
      noteLater(self, entry: unknown) {
        failIfHeld()
        self.state.push(entry)
      },
      noteLarge: (self) => largeResult(self.state.push(0)),
      get: (self) => self.state,
    },
  })
  const clerk = entity('clerk', {
    state: { steps: 0 },
    methods: {
      schedule(self) {
        for (const key of KEYS) self.remind('ring', 0, { key })
        for (const each of MANY)
          self.remind('ring', new Date(FAR_FUTURE + each), { key: `far ${each}`, every: '1d' })
      },
      sendMany(self, id: string, method: 'note' | 'noteLater') {
        for (const each of MANY) self.send(ledger, id)[method](each)
      },
      startTasks(self) {
        self.start('resume')
        self.start('giveUp')
        for (const key of KEYS) self.start('retry', { key })
      },
      startAbandoned: (self) => self.start('giveUp', { key: 'größe' }),
      cancel(self) {
        self.cancelTask('giveUp', { key: 'größe' })
        self.cancelReminder('ring', { key: `far ${MANY.at(-1)}` })
      },
      steps: (self) => self.state.steps,
    },
    reminders: {
      ring(self, key) {
        failIfHeld()
        self.send(ledger, 'rung').note(key)
      },
    },
    tasks: {
      resume: {
        async run(task) {
          await task.call(ledger, 'charges', { idempotencyKey: task.taskId }).note('once')
          await task.commit((self) => self.state.steps++)
          if (isHeld) await once(task.signal, 'abort')
          const entry = { steps: task.state.steps, attempt: task.attempt }
          await task.commit((self) => self.send(ledger, 'resumed').note(entry))
        },
      },
      retry: {
        async run(task) {
          failIfHeld()
          await task.commit((self) => self.send(ledger, 'retried').note(task.key))
        },
      },
      giveUp: { attempts: 1, run: failIfHeld },
    },
  })
  return defineApp({
    name: 'depot',
    entities: { shelf, ledger, clerk },
    authenticate: () => ({ id: 'zoë' }),
  })
}

export async function startDepot(place: Place, { isHeld = false } = {}) {
  const platform = nodePlatform({ folder: place.folder })
  const clock = { ...platform.clock, wallMs: () => Date.now() - (place.ageMs ?? 0) }
  const node = await start(defineDepot(isHeld), {
    store: storeOf(place),
    // With seeds, the store has a timeline record in place of the roster.
    cluster: { seeds: [] },
    platform: { ...platform, clock },
    logger: new CapturedLogs().logger,
  })
  const server = createServer()
  serveLive(node, server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    node,
    internals: node as unknown as RunningNode,
    /** Sends each frame, and returns the first reply to each, without the node's time and limits. */
    async converse(frames: readonly string[]): Promise<string[]> {
      const { port } = server.address() as AddressInfo
      const socket = new WebSocket(`ws://127.0.0.1:${port}/_troupe/live`)
      const messages = on(socket, 'message', { signal: AbortSignal.timeout(50_000) })
      await once(socket, 'open')
      const replies: string[] = []
      for (const frame of frames) {
        socket.send(frame.replace('DEADLINE', String(clock.wallMs() + 50_000)))
        const [reply] = (await messages.next()).value as [Buffer]
        replies.push(
          reply
            .toString()
            .replaceAll(/("(?:time|calls|characters)":)[\d.]+/g, (_, name: string) => `${name}0`),
        )
      }
      await messages.return?.()
      socket.close()
      return replies
    },
    async stop() {
      await node.stop()
      server.close().closeAllConnections()
    },
  }
}

export type Depot = Awaited<ReturnType<typeof startDepot>>

const callFrame = (ref: number, key: string): string =>
  `{"t":"call","ref":${ref},"type":"shelf","id":"full","name":"item","callId":"call-of-a-client-${ref}","timeout":50000,"deadline":DEADLINE}\n["${key}"]`

/** Frames of live protocol 1 that each get one reply. */
export const CONVERSATION: readonly string[] = [
  '{"t":"hello","version":1,"token":"jeton","isRefusable":true,"confirms":true}',
  '{"t":"ping"}',
  callFrame(1, 'größe'),
  callFrame(2, 'absent'),
  '{"t":"page","ref":3,"type":"shelf","id":"full","name":"log","last":2}',
  '{"t":"watch","ref":4,"type":"shelf","id":"rank 3","name":"rankOf"}\n[]',
  '{"t":"follow","ref":5,"type":"shelf","id":"full","name":"log","after":2}',
]

export async function withRecords<T>(place: Place, use: (records: Records) => Promise<T>) {
  const records = await recordsOf(storeOf(place), true)
  try {
    await records.open()
    return await use(records)
  } finally {
    await records.close()
  }
}

/** Leaves a running node with pending work in rows, so a copy of its store is what a crash would leave. */
export async function fillDepot(place: Place) {
  const depot = await startDepot(place, { isHeld: true })
  const { shelf, clerk, ledger } = depot.node.client
  const { internals } = depot
  for (const key of ['dropped', ...KEYS]) await shelf('full').put(key, VALUE)
  await shelf('full').drop('dropped', 2)
  await shelf('recreated').put('before', 1)
  await shelf('recreated').remove()
  await shelf('recreated').put('after', 2)
  for (const [index, rank] of RANKS.entries()) await shelf(`rank ${index}`).rank(rank)
  for await (const _ of shelf.find('byRank', [])) break
  for (const each of LARGE_CALLS) await ledger('large', { idempotencyKey: `${each}` }).noteLarge()

  // The target applies these sends, and its reply never reaches the sender.
  const send = internals.caller.send.bind(internals.caller)
  internals.caller.send = (request, ...rest) =>
    request.id === 'unconfirmed' && request.method === 'note'
      ? send(request, ...rest).then(() => new Promise(() => {}))
      : send(request, ...rest)
  await clerk('unconfirmed').sendMany('unconfirmed', 'note')
  await clerk('sender').sendMany('sent', 'noteLater')
  await clerk('ringer').schedule()
  await clerk('worker').startTasks()
  await clerk('ringer').startAbandoned()
  const hasFailedTask = async (id: string): Promise<boolean> =>
    (await internals.inspect('clerk', id)).tasks!.some(({ status }) => status === 'failed')
  const isReady = async (): Promise<boolean> =>
    (await ledger('unconfirmed').get()).length > 0 &&
    (await clerk('worker').steps()) === 1 &&
    (await hasFailedTask('worker')) &&
    (await hasFailedTask('ringer'))
  for (const deadline = Date.now() + 50_000; !(await isReady()); await sleep(20))
    assert(Date.now() < deadline, 'the sends and tasks have not started')

  for (const [id, field] of Object.entries({
    'shelf|full': 'data',
    'ledger|large': 'receiptRows',
    'clerk|unconfirmed': 'sendRows',
    'clerk|sender': 'sendRows',
    'clerk|ringer': 'reminderRows',
    'clerk|worker': 'taskRows',
  })) {
    const [type = '', name = ''] = id.split('|')
    const raw = await internals.repair({ action: 'Record', type, id: name })
    assert(JSON.stringify(raw).includes(field), `${id} has no ${field}`)
  }

  await withRecords(place, (records) =>
    new CulpritList(records).add({ ...CULPRIT, key: culpritKey() }),
  )
  const replies = await depot.converse(CONVERSATION)
  assert.deepEqual(
    replies.map((reply) => /^{"t":"(\w+)"/.exec(reply)?.[1]),
    ['welcome', 'pong', 'result', 'error', 'result', 'value', 'entries'],
  )
  assert.deepEqual(decode(replies[2]!.split('\n')[1]!), VALUE)
  return {
    expected: { uid: depot.node.system.uid, replies, lacksNaN: true },
    stop: () => depot.stop(),
  }
}
