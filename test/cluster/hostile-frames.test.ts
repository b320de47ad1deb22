import { type ActorRef, Behaviors } from '@troupe/actor'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'
import { FrameMutator } from './frame-mutator.ts'
import { type Claim, RawLink, type RawLinkOptions } from './raw-link.ts'

/**
 * Frames that are nearly good, from somebody who knows the secret: they get past the handshake and into
 * every decoder. `TROUPE_FUZZ_FRAMES=1000000` sends a million, `TROUPE_FUZZ_SEED` chooses which.
 */
const FRAMES = Number(process.env['TROUPE_FUZZ_FRAMES'] ?? 20_000)
const SEED = Number(process.env['TROUPE_FUZZ_SEED'] ?? 1)
const AT_ONCE = 10
const STREAMS = [0, 1, 2] as const
/**
 * What a batch of 30 frames, with all they set off, may cost in CPU time.
 */
const STALL_MS_MAX = FRAMES > 100_000 ? 50 : 250

interface Question {
  readonly n: number
  readonly values: unknown
  readonly replyTo: ActorRef<{ readonly n: number }>
}

function isQuestion(message: unknown): message is Question {
  const { n, replyTo } = Object(message) as Partial<Question>
  return typeof n === 'number' && typeof replyTo?.tell === 'function'
}

/** Answers with what it was asked. */
function echoOn(node: SimulatedNode, from: SimulatedNode): ActorRef<Question> {
  const echo = node.system.systemActorOf<Question>(
    Behaviors.receive((question) => {
      // Who knows the secret may tell it anything; without a validator at the border it looks itself.
      if (isQuestion(question)) question.replyTo.tell({ n: question.n })
      return Behaviors.same
    }),
    'echo',
  )
  return node.refFor(from, echo)
}

/** Everything that `from` sends to others while `talk` goes on, each link from its first frame on. */
async function overheard(
  cluster: TestCluster,
  from: SimulatedNode,
  talk: () => Promise<void>,
): Promise<readonly (readonly Uint8Array[])[]> {
  const { network } = from.system.platform
  if (network === undefined) throw new Error('a simulated node has a network')
  const connect = network.connect.bind(network)
  const links: Uint8Array[][] = []
  network.connect = (host, port, handlers) => {
    const link = connect(host, port, handlers)
    const send = link.send.bind(link)
    let count = 0
    const frames: Uint8Array[] = []
    links.push(frames)
    link.send = (frame) => {
      // The first two are the handshake.
      if (++count > 2 && frames.length < 400) frames.push(frame.slice())
      send(frame)
    }
    return link
  }
  cluster.network.breakLinks(from)
  await talk()
  network.connect = connect
  cluster.network.breakLinks(from)
  return links.filter((frames) => frames.length > 0)
}

async function world(seed: number) {
  const cluster = await TestCluster.start({ nodes: 3, seed })
  const [victim, friend, attacker] = cluster.nodes
  const echo = echoOn(victim, friend)
  const answers: number[] = []
  const listener = friend.system.systemActorOf<{ readonly n: number }>(
    Behaviors.receive(({ n }) => {
      answers.push(n)
      return Behaviors.same
    }),
    'listener',
  )
  const ask = (n: number): void => {
    const values = [new Map([['k', new Set([n, 'x'])]]), new Date(n), 2n ** 70n, { a: [[[n]]] }]
    echo.tell({ n, values: [...values, new Uint8Array(9), -0.5], replyTo: listener })
  }
  return { cluster, victim, friend, attacker, ask, answers }
}

/** Records what goes on between nodes, and makes of it what will go on between the victim and `mallory`. */
async function attack(seed: number) {
  const { cluster, ask, answers, ...nodes } = await world(seed)
  const recorded = await overheard(cluster, nodes.friend, async () => {
    for (let n = 0; n < 20; n++) {
      ask(n)
      await cluster.clock.advance('300ms')
    }
  })
  await cluster.clock.advance('5s')
  answers.length = 0
  const random = cluster.random('fuzz')
  const mutators = recorded.map((frames) => new FrameMutator(random, frames))
  let opened = 0
  return Object.assign(cluster, {
    ...nodes,
    ask,
    answers,
    random,
    open: (stream: Claim['stream'], more: Omit<RawLinkOptions, 'first'> = {}) => {
      const mutator = mutators[opened++ % mutators.length] as FrameMutator
      const claim = { address: 'mallory:1', uid: 'uid-of-mallory', stream }
      const options = { ...more, first: mutator.preamble }
      return { mutator, link: new RawLink(nodes.attacker, nodes.victim, claim, options) }
    },
  })
}

describe('randomly corrupted frames from an authenticated peer', () => {
  it(
    `do not affect membership or the traffic of other peers (${FRAMES} frames)`,
    { tags: 'long', timeout: 60_000 + FRAMES },
    async () => {
      await using cluster = await attack(SEED)
      const { victim, friend, ask, answers } = cluster
      const links = STREAMS.map((stream) => ({ stream, ...cluster.open(stream) }))
      const before = victim.cluster.metrics
      // The recording has ended with links that broke.
      const droppedBefore = [...friend.cluster.metrics.dropped]
      let sent = 0
      let asked = 0
      let longestMs = 0

      while (sent < FRAMES) {
        for (const each of links) {
          if (each.link.isClosed) Object.assign(each, cluster.open(each.stream))
          if (!each.link.isOpen) continue
          for (let i = 0; i < AT_ONCE && sent < FRAMES; i++, sent++) {
            each.link.send(each.mutator.next())
          }
        }
        if (asked * 1_000 < sent) ask(asked++)
        const usage = process.threadCpuUsage()
        await cluster.clock.advance('20ms')
        const { user, system } = process.threadCpuUsage(usage)
        longestMs = Math.max(longestMs, (user + system) / 1_000)
      }
      await cluster.clock.advance('5s')

      const { messagesReceived, dropped } = victim.cluster.metrics
      const undecodable = dropped.get('Undecodable') ?? 0
      // Most have got as far as messages, and some of each kind were good enough to be taken.
      expect(messagesReceived - before.messagesReceived).toBeGreaterThan(FRAMES / 2)
      expect(undecodable).toBeGreaterThan(FRAMES / 10)
      expect(undecodable).toBeLessThan(messagesReceived * 0.9)
      expect(dropped.get('ServiceFailed')).toBeUndefined()
      for (const node of cluster.nodes) {
        expect(node.cluster.state.members.map(({ status }) => status)).toEqual(['Up', 'Up', 'Up'])
      }
      expect(answers).toEqual(Array.from({ length: asked }, (_, n) => n))
      expect([...friend.cluster.metrics.dropped]).toEqual(droppedBefore)
      expect(longestMs).toBeLessThan(STALL_MS_MAX)
    },
  )

  it('give the same metrics in every run with the same seed', async () => {
    const runs: unknown[] = []
    for (const seed of [SEED, SEED, SEED + 1]) {
      await using cluster = await attack(seed)
      const { link, mutator } = cluster.open(1)
      await cluster.clock.advance('1s')
      for (let i = 0; i < 20; i++) link.send(mutator.next())
      await cluster.clock.advance('1s')
      const { bytesReceived, dropped } = cluster.victim.cluster.metrics
      runs.push({ bytesReceived, dropped: [...dropped] })
    }

    expect(runs[1]).toEqual(runs[0])
    expect(runs[2]).not.toEqual(runs[0])
  })
})

describe('a declared length that exceeds the frame (memberlist #357, #361, #363; orleans #10017)', () => {
  const huge = [0xff, 0xff, 0xff, 0xff, 0x07]
  const target = (name: string): readonly number[] => [0, name.length, ...Buffer.from(name)]
  const actor = target('a/user/x#1')
  const membership = target('pmembership')
  /** What one frame of somebody costs who knows the secret. */
  async function outcome(frame: readonly number[]) {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const link = new RawLink(b, a, { address: 'mallory:1', uid: 'uid-of-mallory', stream: 1 })
    await cluster.clock.advance('1s')
    link.send(Uint8Array.from(frame))
    await cluster.clock.advance('1s')
    return { isClosed: link.isClosed, undecodable: a.cluster.metrics.dropped.get('Undecodable') }
  }

  it.each([
    ['a target name', [0, ...huge, 0x61]],
    ['an object shape definition', [2, ...huge, 0x61]],
    ['a message context', [4, ...huge, 0x61]],
    ['a message', [...actor, 16, ...huge, 1]],
    ['a message to a single-use target', [3, 1, 0x61, ...huge, 1]],
  ])('closes the link if it is the length of an item in the frame itself: %s', async (_, frame) => {
    expect(await outcome(frame)).toEqual({ isClosed: true, undecodable: undefined })
  })

  it.each([
    ['an array', [...actor, 16, 5, 0xdd, 0xff, 0xff, 0xff, 0xff]],
    ['a map', [...actor, 16, 5, 0xdf, 0xff, 0xff, 0xff, 0xff]],
    ['a string', [...actor, 16, 5, 0xdb, 0x7f, 0xff, 0xff, 0xff]],
    ['a byte array', [...actor, 16, 5, 0xc6, 0x7f, 0xff, 0xff, 0xff]],
    ['a MessagePack extension', [...actor, 16, 6, 0xc9, 0x7f, 0xff, 0xff, 0xff, 0x52]],
    ['the settings in a join request', [...membership, 16, 6, 0, ...huge]],
  ])(
    'drops only the affected message if it is the length of a value inside a message: %s',
    async (_, frame) => {
      expect(await outcome(frame)).toEqual({ isClosed: false, undecodable: 1 })
    },
  )
})

describe('randomly corrupted handshake frames', () => {
  it('open no link if the proof is corrupted, and do not disturb other peers if the Hello is corrupted', async () => {
    await using cluster = await attack(SEED)
    const { victim, ask, answers } = cluster
    const accepted = victim.cluster.metrics.linksAccepted
    const change = (mutator: FrameMutator) => (frame: Uint8Array) => {
      for (;;) {
        const changed = mutator.mutateBytes(frame)
        if (Buffer.compare(changed, frame) !== 0) return changed
      }
    }
    const { mutator } = cluster.open(0)
    await cluster.clock.advance('1s')
    const proofs = Array.from({ length: 500 }, () => cluster.open(1, { onProof: change(mutator) }))
    await cluster.clock.advance('5s')
    expect(victim.cluster.metrics.linksAccepted).toBe(accepted + 1)
    expect(proofs.filter(({ link }) => !link.isClosed)).toEqual([])

    for (let i = 0; i < 500; i++) cluster.open(1, { onHello: change(mutator) })
    await cluster.clock.advance('5s')
    ask(0)
    await cluster.clock.advance('5s')

    expect(answers).toEqual([0])
    expect(victim.cluster.state.unreachable).toEqual([])
  })
})
