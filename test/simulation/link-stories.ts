import { type ActorRef, Behaviors } from '@troupe/actor'
import type { SimulationBody, SimulationOptions } from '@troupe/testkit/simulation'
import { linkEventsOf } from '../cluster/link-observer.ts'
import { speakerOn, watcherOn } from '../cluster/watcher.ts'
import { hasArbiter } from './seeds.ts'

/**
 * Two nodes of which nobody is ever downed, a receiver whose messages take the stream of large ones, and
 * links that take little at once, so that what has waited for one waits on while others speak.
 */
export const LINK_WORLD: SimulationOptions = {
  nodes: 2,
  settings: {
    largeMessagePaths: ['/system/large'],
    batchBytes: 1_000,
    linkBufferBytesMax: 2_000,
    stableAfterMs: 600_000,
  },
}

interface Numbered {
  readonly from: string
  readonly number: number
}

/**
 * Two senders on one node tell three receivers on another one `count` numbered messages each, over links
 * that break, stall and come back several times a second. Throws unless each receiver has heard each
 * sender in order, nothing twice, with no more gaps than links that broke, and what was sent last.
 * `done`: is told how many messages were sent, and how often links broke.
 */
export function inOrder(
  count: number,
  done: (figures: { readonly messages: number; readonly broken: number }) => void = () => {},
): SimulationBody {
  return async (world) => {
    const { nodes, clock, network, random } = world
    const [a, b] = nodes
    const draws = random('faults')
    const heard = new Map<string, number[]>()
    const refs: ActorRef<Numbered>[] = []
    for (const name of ['first', 'second', 'large']) {
      for (const from of SENDERS) heard.set(`${from} to ${name}`, [])
      const receiver = b.system.systemActorOf<Numbered>(
        Behaviors.receive(({ from, number }) => {
          heard.get(`${from} to ${name}`)?.push(number)
          return Behaviors.same
        }),
        name,
      )
      refs.push(b.refFor(a, receiver))
    }
    const events = linkEventsOf(a)
    const tell = (number: number): void => {
      for (const ref of refs) for (const from of SENDERS) ref.tell({ from, number })
    }

    for (let number = 0; number < count; number++) {
      tell(number)
      if (draws.next() < 0.3) await clock.advance(draws.below(30))
      if (draws.next() < 0.02) network.breakLinks(a, b)
      if (draws.next() < 0.02) {
        const heal = network.partition([a], [b])
        await clock.advance(draws.below(1_500))
        heal()
        // On the arbiter, a healed link is silent until its next retransmission, and long silence evicts a node.
        if (hasArbiter(world)) await clock.advance('2s')
      }
      if (draws.next() < 0.02) {
        network.delay({ minMs: draws.below(5), meanExtraMs: draws.below(40) })
      }
    }
    // What was under way when the last link broke is lost; what is told afterwards is not.
    await clock.advance('5s')
    tell(count)
    await clock.advance('5s')

    const brokenOf = (stream: string): number =>
      events.filter((event) => event.type === 'LinkClosed' && event.stream === stream).length
    for (const [pair, numbers] of heard) {
      check(pair, numbers, count, brokenOf(pair.endsWith('large') ? 'large' : 'ordinary'))
    }
    done({ messages: (count + 1) * heard.size, broken: brokenOf('ordinary') })
  }
}

function check(pair: string, numbers: readonly number[], last: number, broken: number): void {
  let before = -1
  let gaps = 0
  for (const number of numbers) {
    if (number <= before) throw new Error(`${pair}: ${number} came after ${before}`)
    if (number > before + 1) gaps++
    before = number
  }
  if (gaps > broken) throw new Error(`${pair}: ${gaps} gaps, but only ${broken} links broke`)
  if (before !== last) throw new Error(`${pair}: the last one was ${before}, not ${last}`)
}

/**
 * `count` actors are watched from another node, say something and stop, while links break every few
 * milliseconds. Throws unless the end of each is heard exactly once, and nothing of it afterwards.
 */
export function eachEndOnce(count: number): SimulationBody {
  return async ({ nodes, clock, network, random }) => {
    const [a, b] = nodes
    const draws = random('breaks')
    const watcher = watcherOn(a)
    // In some seeds much is under way when a link breaks.
    network.delay({ minMs: 0.5, meanExtraMs: draws.below(10) })
    const speakers = Array.from({ length: count }, (_, i) => b.refFor(a, speakerOn(b, `s${i}`)))
    const breakSometimes = async (): Promise<void> => {
      await clock.advance(draws.below(10))
      if (draws.next() >= 0.3) return
      network.breakLinks(a, b)
      // Sometimes there is a new one before the next one breaks.
      await clock.advance(draws.below(2) * draws.below(2_000))
    }

    for (const speaker of speakers) {
      watcher.watch(speaker)
      await breakSometimes()
    }
    for (const speaker of speakers) {
      const texts = [1, 2, 3].map((part) => `${part} of ${speaker.path}`)
      speaker.tell({ type: 'Say', texts, to: watcher.ref })
      speaker.tell({ type: 'Stop' })
      await breakSometimes()
    }
    await clock.advance('5s')
    // A Stop is a message of a user and may be lost with its link; whoever lives on is told again.
    for (const speaker of speakers) speaker.tell({ type: 'Stop' })
    await clock.advance('5s')

    for (const { path } of speakers) {
      const heard = watcher.heard.filter((text) => text.endsWith(` of ${path}`))
      const isOnceAndLast = heard.indexOf(`end of ${path}`) === heard.length - 1
      if (heard.length === 0) throw new Error(`nothing was heard of ${path}`)
      if (!isOnceAndLast) throw new Error(`not once and last: ${heard.join(', ')}`)
    }
  }
}

const SENDERS = ['x', 'y'] as const
