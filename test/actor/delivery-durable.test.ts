import type { ActorRef, Disk } from '@troupe/actor'
import {
  ConsumerController,
  type Delivery,
  DiskProducerQueue,
  type DurableProducerQueue,
  type Entry,
  jsonCodec,
  ProducerController,
  type ProducerControllerOptions,
  type RequestNext,
} from '@troupe/actor/delivery'
import { jsonCodec as storedJsonCodec } from '@troupe/persistence'
import { ActorTestKit, MemoryDisk, type TestProbe } from '@troupe/testkit'
import { KeyedRandom } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'

const FILE = 'delivery/p.log'
const PATIENT = { timeout: 60_000 }

function queueOn(disk: Disk): DiskProducerQueue<string> {
  return new DiskProducerQueue<string>(disk, FILE, jsonCodec(), { compactBytes: 500 })
}

function entry(seqNr: number): Entry<string> {
  return { seqNr, ack: false, payload: { type: 'Whole', message: `m${seqNr}` } }
}

function entries(from: number, to: number): Entry<string>[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i))
}

/** A disk that does what it is told until it is told otherwise. */
class FickleDisk implements Disk {
  readonly memory = new MemoryDisk()
  appends = 0
  replaces = 0
  isFailing = false
  isSilent = false

  read(file: string): Promise<Uint8Array | undefined> {
    return this.memory.read(file)
  }

  replace(file: string, content: Uint8Array): Promise<void> {
    this.replaces++
    return this.#unless(() => this.memory.replace(file, content))
  }

  async append(file: string, content: Uint8Array): Promise<void> {
    this.appends++
    // Half of it is there before it is noticed.
    if (this.isFailing) await this.memory.append(file, content.subarray(0, content.length / 2))
    await this.#unless(() => this.memory.append(file, content))
  }

  remove(file: string): Promise<void> {
    return this.memory.remove(file)
  }

  #unless(work: () => Promise<void>): Promise<void> {
    if (this.isSilent) return new Promise(() => {})
    return this.isFailing ? Promise.reject(new Error('disk full')) : work()
  }
}

/** The disk as one process sees it: after its death nothing of it reaches the disk any more. */
class MortalDisk implements Disk {
  readonly #disk: Disk
  isDead = false

  constructor(disk: Disk) {
    this.#disk = disk
  }

  read(file: string): Promise<Uint8Array | undefined> {
    return this.#unlessDead(() => this.#disk.read(file))
  }

  replace(file: string, content: Uint8Array): Promise<void> {
    return this.#unlessDead(() => this.#disk.replace(file, content))
  }

  append(file: string, content: Uint8Array): Promise<void> {
    return this.#unlessDead(() => this.#disk.append(file, content))
  }

  remove(file: string): Promise<void> {
    return this.#unlessDead(() => this.#disk.remove(file))
  }

  #unlessDead<T>(work: () => Promise<T>): Promise<T> {
    return this.isDead ? new Promise(() => {}) : work()
  }
}

describe('DiskProducerQueue', () => {
  it('loads the unconfirmed messages in order when it is reopened', async () => {
    const disk = new MemoryDisk()
    const queue = queueOn(disk)
    expect(await queue.load()).toEqual({ currentSeqNr: 0, unconfirmed: [] })

    await queue.storeSent(entries(1, 4))
    await queue.storeConfirmed([1, 2])

    expect(await queueOn(disk).load()).toEqual({ currentSeqNr: 4, unconfirmed: entries(3, 4) })
  })

  it('preserves the current sequence number when all messages are confirmed and the log is compacted', async () => {
    const disk = new MemoryDisk()
    const queue = queueOn(disk)
    await queue.load()

    for (let n = 1; n <= 100; n++) {
      await queue.storeSent([entry(n)])
      await queue.storeConfirmed([n])
    }

    expect(await queueOn(disk).load()).toEqual({ currentSeqNr: 100, unconfirmed: [] })
    expect((await disk.read(FILE))?.length).toBeLessThan(600)
  })

  it('batches concurrent writes into at most two appends', async () => {
    const disk = new FickleDisk()
    const queue = queueOn(disk)
    await queue.load()

    await Promise.all(entries(1, 9).map((each) => queue.storeSent([each])))

    expect(disk.appends).toBeLessThanOrEqual(2)
    expect((await queueOn(disk.memory).load()).unconfirmed).toEqual(entries(1, 9))
  })

  it('rarely compacts a long log whose entries are all unconfirmed', async () => {
    const disk = new FickleDisk()
    const queue = queueOn(disk)
    await queue.load()

    for (let n = 1; n <= 100; n++) await queue.storeSent([entry(n)])

    expect(disk.replaces).toBeLessThan(5)
    expect((await queueOn(disk.memory).load()).unconfirmed).toEqual(entries(1, 100))
  })

  it('accepts new entries and stays readable after a write that failed halfway', async () => {
    const disk = new FickleDisk()
    const queue = queueOn(disk)
    await queue.load()
    await queue.storeSent([entry(1)])

    disk.isFailing = true
    await expect(queue.storeSent([entry(2)])).rejects.toThrow('disk full')
    await expect(queue.storeSent([entry(2)])).rejects.toThrow('disk full')
    disk.isFailing = false
    await queue.storeSent([entry(2)])
    await queue.storeSent([entry(3)])

    expect((await queueOn(disk.memory).load()).unconfirmed).toEqual(entries(1, 3))
  })

  it(
    'loses no acknowledged write after crashes at random points, over 300 seeds',
    PATIENT,
    async () => {
      const violations: string[] = []
      for (let seed = 1; seed <= 300; seed++) {
        const random = new KeyedRandom(seed)
        const disk = new MemoryDisk()
        let sent = 0
        const acknowledged = new Set<number>()
        const confirming = new Set<number>()
        const confirmed = new Set<number>()
        for (let life = 0; life < 4; life++) {
          const process = new MortalDisk(disk)
          const queue = queueOn(process)
          const { currentSeqNr, unconfirmed } = await queue.load()
          const there = new Set(unconfirmed.map(({ seqNr }) => seqNr))
          const report = (what: string): void => {
            violations.push(`seed ${seed}, life ${life}: ${what}`)
          }
          for (const n of acknowledged) {
            if (!there.has(n) && !confirming.has(n)) report(`${n} is lost`)
          }
          for (const n of confirmed) if (there.has(n)) report(`${n} is not confirmed`)
          for (const { seqNr, payload } of unconfirmed) {
            const message = payload.type === 'Whole' ? payload.message : undefined
            if (message !== `m${seqNr}`) report(`${seqNr} is ${message}`)
          }
          if (currentSeqNr > sent) report(`${currentSeqNr} was never sent`)
          sent = currentSeqNr
          for (let step = random.below(30); step > 0; step--) {
            if (random.next() < 0.6) {
              const n = ++sent
              void queue.storeSent([entry(n)]).then(() => acknowledged.add(n))
            } else {
              const some = [...acknowledged].filter(
                (n) => !confirming.has(n) && random.next() < 0.5,
              )
              for (const n of some) confirming.add(n)
              void queue.storeConfirmed(some).then(() => {
                for (const n of some) confirmed.add(n)
              })
            }
            for (let turns = random.below(12); turns > 0; turns--) await Promise.resolve()
          }
          process.isDead = true
          disk.crash(random)
        }
      }
      expect(violations).toEqual([])
    },
  )

  it('rejects a corrupt file, or a file that its codec cannot decode, and leaves the file unchanged', async () => {
    const disk = new MemoryDisk()
    const queue = queueOn(disk)
    await queue.load()
    await queue.storeSent([entry(1)])
    await queue.storeSent([entry(2)])
    const good = (await disk.read(FILE)) as Uint8Array
    const bad = good.slice()
    bad[20] = (bad[20] ?? 0) ^ 1

    await disk.replace(FILE, bad)
    await expect(queueOn(disk).load()).rejects.toMatchObject({ code: 'QUEUE_DAMAGED' })
    expect(await disk.read(FILE)).toEqual(bad)
    await disk.replace(FILE, good)
    const decode = (): never => {
      throw new TypeError('not mine')
    }
    const other = new DiskProducerQueue(disk, FILE, { ...jsonCodec<string>(), decode })
    await expect(other.load()).rejects.toMatchObject({ code: 'QUEUE_DAMAGED' })
    expect(await disk.read(FILE)).toEqual(good)
  })

  it.each([
    ['returns text', { encode: JSON.stringify, decode: JSON.parse }],
    ['returns a plain object', { encode: () => ({}) }],
    ['is from the persistence package', storedJsonCodec()],
    [
      'returns a DataView',
      { encode: (m: string) => new DataView(new TextEncoder().encode(`x"${m}"`).buffer, 1) },
    ],
  ])(
    'rejects a message that it could not decode after a restart (the codec %s)',
    async (_, codec) => {
      const queue = new DiskProducerQueue<string>(new MemoryDisk(), FILE, codec as never)
      await queue.load()

      expect(() => queue.check('m1')).toThrow('did not return bytes')
      await expect(queue.storeSent([entry(1)])).rejects.toThrow('did not return bytes')
    },
  )
})

// ---- with the controller ----

/** One life of a process: a system on the disk, with a producer that is played by hand. */
async function life(disk: Disk, options: Partial<ProducerControllerOptions<string>> = {}) {
  const kit = ActorTestKit.create()
  const producer = kit.createProbe<RequestNext<string>>('producer')
  const consumer = kit.createProbe<Delivery<string>>('consumer')
  const durableQueue = queueOn(disk)
  const controller = kit.spawn(ProducerController.create<string>('p', { durableQueue, ...options }))
  const receiver = kit.spawn(ConsumerController.create<string>({ codec: jsonCodec() }))
  controller.tell({ type: 'Start', producer: producer.ref })
  controller.tell({ type: 'RegisterConsumer', consumer: receiver })
  receiver.tell({ type: 'Start', deliverTo: consumer.ref })
  return {
    kit,
    producer,
    consumer,
    controller,
    receiver,
    send: (message: string) => send(producer, message),
    consume: async () => {
      const delivery = await consumer.expectMessageType('Delivery')
      delivery.confirmTo.tell({ type: 'Confirmed', seqNr: delivery.seqNr })
      return delivery.message
    },
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}

async function send(producer: TestProbe<RequestNext<string>>, message: string): Promise<void> {
  ;(await producer.expectMessageType('RequestNext')).sendNextTo.tell(message)
}

async function ask(
  producer: TestProbe<RequestNext<string>>,
  message: string,
  replyTo: ActorRef<number>,
): Promise<void> {
  const { askNextTo } = await producer.expectMessageType('RequestNext')
  askNextTo.tell({ type: 'MessageWithConfirmation', message, replyTo })
}

describe('ProducerController with a durable queue', () => {
  it('resends unconfirmed messages after a process restart, before any new message', async () => {
    const disk = new MemoryDisk()
    {
      await using first = await life(disk)
      for (const message of ['a', 'b', 'c']) await first.send(message)
      await first.consume()
      // The confirmation is said when nothing has come for a while.
      await first.kit.clock.advance('3s')
      await first.consumer.expectMessageType('Delivery')
    }
    await using next = await life(disk)
    await next.send('d')

    expect([await next.consume(), await next.consume(), await next.consume()]).toEqual([
      'b',
      'c',
      'd',
    ])
  })

  it('replies to a message sent through askNextTo once the message is stored, before the consumer confirms it', async () => {
    const disk = new MemoryDisk()
    await using f = await life(disk)
    const receipts = f.kit.createProbe<number>()

    await ask(f.producer, 'a', receipts.ref)

    await receipts.expectMessage(1)
    expect((await queueOn(disk).load()).unconfirmed.map(({ seqNr }) => seqNr)).toEqual([1])
  })

  it('does not send a message until it is stored', async () => {
    const disk = new FickleDisk()
    await using f = await life(disk)
    await f.kit.settle()
    disk.isSilent = true

    await f.send('a')
    await f.consumer.expectNoMessage()
    await f.producer.expectNoMessage()
    // Nor when the consumer asks for it.
    f.controller.tell({ type: 'RegisterConsumer', consumer: f.receiver })
    await f.consumer.expectNoMessage()
  })

  it('retries a failed write, and delivers the message once the disk recovers', async () => {
    const disk = new FickleDisk()
    await using f = await life(disk)
    await f.kit.settle()
    disk.isFailing = true
    await f.send('a')
    await f.kit.clock.advance('20s')
    await f.consumer.expectNoMessage()

    disk.isFailing = false
    await f.kit.clock.advance('3s')

    expect(await f.consume()).toBe('a')
  })

  it('stops with QUEUE_FAILED when writes keep failing or hanging for about 30 seconds', async () => {
    for (const how of ['isFailing', 'isSilent'] as const) {
      const disk = new FickleDisk()
      await using f = await life(disk)
      const watcher = f.kit.createProbe()
      await f.kit.settle()
      disk[how] = true
      await f.send('a')

      await f.kit.clock.advance('26s')
      expect((f.controller as { isTerminated?: boolean }).isTerminated, how).toBe(false)
      await f.kit.clock.advance('5s')

      await watcher.expectTerminated(f.controller)
      const failures = f.kit.logs.withPhrase('actor failed').map(({ fields }) => fields['err'])
      expect(failures).toMatchObject([{ code: 'QUEUE_FAILED' }])
    }
  })

  it('drops a message that its codec cannot preserve, and delivers the next message', async () => {
    await using f = await life(new MemoryDisk())

    await f.send(new Map() as unknown as string)
    await f.send('next')

    expect(await f.consume()).toBe('next')
  })

  it('resends a chunked message completely after a process restart', async () => {
    const disk = new MemoryDisk()
    const chunking = { bytesMax: 10, codec: jsonCodec<string>() }
    const text = 'a text that is longer than one part of it'
    {
      await using first = await life(disk, { chunking })
      await first.send(text)
      await first.consumer.expectMessageType('Delivery')
    }
    await using next = await life(disk)

    expect(await next.consume()).toBe(text)
  })

  it('stores confirmations one write at a time, so that they cannot be reordered', async () => {
    const writes: { readonly seqNrs: readonly number[]; readonly done: () => void }[] = []
    const durableQueue: DurableProducerQueue<string> = {
      load: () => Promise.resolve({ currentSeqNr: 0, unconfirmed: [] }),
      storeSent: () => Promise.resolve(),
      storeConfirmed: (seqNrs) =>
        new Promise((resolve) => writes.push({ seqNrs, done: () => resolve() })),
    }
    await using f = await life(new MemoryDisk(), { durableQueue })
    const consumeOne = async (message: string): Promise<void> => {
      await f.send(message)
      await f.consume()
      await f.kit.clock.advance('2500ms')
    }
    for (const message of ['a', 'b', 'c']) await consumeOne(message)
    // Asked for again after three seconds without an answer, with the same values.
    expect(writes.every(({ seqNrs }) => seqNrs.join() === '1')).toBe(true)

    for (const { done } of writes) done()
    await f.kit.settle()

    expect(writes.at(-1)?.seqNrs).toEqual([2, 3])
  })

  it('stops if the loaded queue has a gap in its sequence numbers', async () => {
    const gaps: DurableProducerQueue<string> = {
      load: () => Promise.resolve({ currentSeqNr: 3, unconfirmed: [entry(1), entry(3)] }),
      storeSent: () => Promise.resolve(),
      storeConfirmed: () => Promise.resolve(),
    }
    await using f = await life(new MemoryDisk(), { durableQueue: gaps })

    await f.kit.createProbe().expectTerminated(f.controller)
  })

  it('does not report unconfirmed messages as dead letters when it stops', async () => {
    await using f = await life(new MemoryDisk())
    await f.send('a')
    await f.kit.settle()

    await f.kit.stop(f.controller)

    expect(f.kit.deadLetters).toEqual([])
  })
})
