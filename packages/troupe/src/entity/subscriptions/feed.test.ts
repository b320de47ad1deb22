import assert from 'node:assert/strict'
import { expect, it } from 'vitest'
import { LINK_SETTINGS } from '../../node/running-node.ts'
import { VALUE_BYTES_MAX } from '../../values.ts'
import type { Failure } from '../../record/failure.ts'
import { type Dice, forSeeds } from '../../record/machines.test-support.ts'
import type { Outcome } from '../../record/protocol.ts'
import { Feed } from './feed.ts'
import {
  type FeedRequest,
  RENEW_MS,
  type Subscriber,
  TICK_MS,
  type Update,
} from '../../record/feed-protocol.ts'
import { type Listener, Upstream } from './upstream.ts'

interface Client extends Listener {
  value?: string
  failure?: Failure
  /** The end of the stream when its access was revoked. */
  revokedAt?: number
}

const FORBIDDEN: Failure = { type: 'Failure', kind: 'Troupe', code: 'FORBIDDEN', message: 'no' }
/** Three bytes in UTF-8. */
const WIDE = '€'

/** An entity and a node, with the messages that are on their way. */
class Pair {
  #count = 2 ** 40
  readonly clients = new Map<number, Client>()
  readonly requests: FeedRequest[] = []
  readonly updates: Update[] = []
  readonly upstream = new Upstream(() => ++this.#count)
  feed: Feed<Subscriber> | undefined
  now = 0
  version = 0
  last = 0
  sentBytes = 0

  /** A watcher's name is the number of wide characters in its result. */
  subscribe(kind: Subscriber['kind'], name: string, args = '[]'): Client {
    const client: Client = {
      subscriber: { number: ++this.#count, kind, name, args, user: undefined, isRetry: false },
      isAdmitted: false,
      notify: (value) => {
        assert.ok(
          value === undefined || Number.parseInt(value) >= Number.parseInt(client.value ?? '0'),
          'a result went back',
        )
        if (value !== undefined) client.value = value
        const tail = client.isAdmitted ? this.upstream.tails.get(name) : undefined
        assert.ok(
          (tail?.end.last ?? 0) <= (client.revokedAt ?? Infinity),
          'a revoked follower saw a later tail',
        )
      },
      end: (failure) => void (client.failure = failure),
    }
    this.clients.set(client.subscriber.number, client)
    this.upstream.add(client)
    return client
  }

  close(client: Client): void {
    this.clients.delete(client.subscriber.number)
    this.upstream.remove(client)
  }

  commit(entries = 0, padding = 0): void {
    const { feed } = this
    this.version++
    const texts = Array.from({ length: entries }, () => `${++this.last} ${WIDE.repeat(padding)}`)
    for (const name of feed?.streams ?? []) feed?.appended(name, texts, this.#end)
    for (const member of feed?.members.values() ?? [])
      if (member.kind === 'Watch') feed?.invalidate(member)
  }

  revoke(client: Client, failure = FORBIDDEN): void {
    client.revokedAt ??= this.last
    const member = this.feed?.members.get(client.subscriber.number)
    if (member !== undefined) this.feed?.remove(member, failure)
  }

  sendRequest(): void {
    const request = this.upstream.request(this.now)
    if (request !== undefined) this.requests.push(this.#sent(request) as FeedRequest)
  }

  sendUpdate(): void {
    const outcomes = new Map<string, Outcome & { type: 'Result' }>()
    const update = this.feed?.update({
      endOf: () => this.#end,
      evaluate: ({ name }) => {
        if (!outcomes.has(name))
          outcomes.set(name, {
            type: 'Result',
            value: `${this.version} ${WIDE.repeat(Number(name))}`,
          })
        return outcomes.get(name)
      },
    })
    if (update !== undefined)
      this.updates.push(this.#sent({ ...update, feed: this.feed?.id }) as Update)
  }

  /** As `Publisher.receive`. */
  takeRequest(request: FeedRequest | undefined): void {
    if (request === undefined || request.feed < (this.feed?.id ?? 0)) return
    if (request.feed !== this.feed?.id)
      this.feed = request.number === 1 ? new Feed(request) : undefined
    const { feed } = this
    if (!feed?.receive(request, this.now)) {
      this.feed = undefined
      return void this.updates.push({ feed: request.feed, number: 0, seen: 0 } as Update)
    }
    for (const member of request.remove.flatMap((each) => feed.members.get(each) ?? []))
      feed.remove(member)
    for (const member of request.add) {
      feed.members.set(member.number, member)
      if (this.clients.get(member.number)?.revokedAt === undefined) feed.admit(member)
      else feed.remove(member, FORBIDDEN)
    }
  }

  takeUpdate(update: Update | undefined): void {
    if (update?.feed !== this.upstream.feed) return
    this.upstream.receive(update, this.now)
    for (const { end, recent } of this.upstream.tails.values()) {
      for (const after of [end.last - 1, end.last - 4])
        for (const [i, entry] of recent.since(after).entries())
          assert.equal(Number.parseInt(entry), after + 1 + i)
    }
  }

  tick(): void {
    this.upstream.tick((this.now += TICK_MS), () => true)
  }

  /** Exchanges messages without a loss, while no time passes. */
  exchange(): void {
    for (;;) {
      this.sendRequest()
      this.sendUpdate()
      if (this.requests.length + this.updates.length === 0) return
      this.takeRequest(this.requests.shift())
      this.takeUpdate(this.updates.shift())
    }
  }

  expectCurrent(): void {
    const open = [...this.clients.values()].filter(({ revokedAt }) => revokedAt === undefined)
    for (const { subscriber, value, failure, revokedAt, isAdmitted } of this.clients.values()) {
      assert.equal(failure === undefined, revokedAt === undefined)
      if (failure !== undefined) continue
      assert.ok(isAdmitted)
      if (subscriber.kind === 'Watch') assert.equal(Number.parseInt(value ?? ''), this.version)
      else assert.equal(this.upstream.tails.get(subscriber.name)?.end.last, this.last)
    }
    assert.equal(this.feed?.members.size, open.length)
  }

  get #end() {
    return { era: 'era', trimmed: 0, last: this.last }
  }

  #sent<T>(message: T): T {
    // The rest of the envelope has the entity's id and a ref.
    const bytes = sizeOf(message) + 4_096
    assert.ok(bytes <= (LINK_SETTINGS.messageBytesMax as number), `a message has ${bytes} bytes`)
    this.sentBytes += bytes
    return message
  }
}

/** No less than MessagePack takes. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string') return 5 + Buffer.byteLength(value)
  if (typeof value !== 'object' || value === null) return 9
  return Object.values(value).reduce<number>((sum, each) => sum + sizeOf(each), 5)
}

const LARGEST = Math.floor(VALUE_BYTES_MAX / 3) - 3

function play(dice: Dice, pair: Pair, isLarge: boolean): void {
  const withAny = (act: (client: Client) => void) => () =>
    pair.clients.size > 0 && act(dice.pick([...pair.clients.values()]))
  const size = (): number => (isLarge ? dice.pick([0, 40_000, 100_000, LARGEST]) : dice.below(12))
  for (let step = 0; step < (isLarge ? 150 : 400); step++) {
    dice.run(
      [3, () => pair.subscribe('Watch', `${size()}`)],
      [3, () => pair.subscribe('Follow', dice.pick(['one', 'two']))],
      [1, withAny((client) => pair.close(client))],
      [2, withAny((client) => pair.revoke(client, { ...FORBIDDEN, details: WIDE.repeat(size()) }))],
      [8, () => pair.commit(dice.below(4), size())],
      [10, () => pair.sendRequest()],
      [10, () => pair.sendUpdate()],
      [10, () => pair.takeRequest(pair.requests.shift())],
      [10, () => pair.takeUpdate(pair.updates.shift())],
      [4, () => pair.tick()],
      [1, () => dice.pick([pair.requests, pair.updates]).shift()],
      [1, () => dice.pick([pair.requests, pair.updates]).reverse()],
      [1, () => dice.oneIn(4) && (pair.feed = undefined)],
    )
  }
  for (let i = 0; i < 50; i++) {
    pair.tick()
    pair.exchange()
  }
  pair.expectCurrent()
}

it(
  'Feed brings every subscriber up to date over a channel that loses and reorders messages',
  { tags: 'long' },
  () => {
    forSeeds(300, (dice) => play(dice, new Pair(), false))
  },
)

it('Feed recovers from a lost update at the next renewal, even if the entity does not change again', () => {
  const pair = new Pair()
  pair.subscribe('Watch', '0')
  pair.exchange()
  pair.commit()
  pair.sendUpdate()
  pair.updates.length = 0
  while (pair.now <= RENEW_MS + TICK_MS) {
    pair.tick()
    pair.exchange()
  }
  pair.expectCurrent()
})

it("Feed stays within the cluster's message size limit when results, stream entries and errors have the maximum size", () => {
  forSeeds(4, (dice) => play(dice, new Pair(), true))
})

it.each([100_000, LARGEST])(
  'Feed sends a watch result of %i characters once rather than once per subscriber',
  (size) => {
    const pair = new Pair()
    for (let i = 0; i < 90; i++) pair.subscribe('Watch', `${[size, size - 1, 0][i % 3]}`)
    pair.exchange()
    pair.expectCurrent()
    expect(pair.sentBytes).toBeLessThan(3 * (3 * size))
  },
)

it(
  "Feed stays within the cluster's message size limit when many subscribers have large results or arguments",
  { tags: 'long' },
  () => {
    const pair = new Pair()
    for (let i = 0; i < 100; i++) pair.subscribe('Watch', '0', WIDE.repeat(5_000))
    const clients = Array.from({ length: 20_000 }, () => pair.subscribe('Watch', `${LARGEST}`))
    pair.exchange()
    pair.commit()
    pair.exchange()
    pair.expectCurrent()
    for (const client of clients) pair.revoke(client)
    pair.exchange()
    pair.expectCurrent()
  },
)
