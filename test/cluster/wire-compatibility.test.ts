import { readFileSync } from 'node:fs'
import {
  ActorSystem,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
  type Link,
  type LinkHandlers,
  type Network,
  nodePlatform,
} from '@troupe/actor'
import { Cluster, localClusterSettings } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import {
  CLUSTER,
  EVERYTHING,
  type Everything,
  everythingProtocol,
  LARGE,
  MESSAGES,
  NOBODY,
  NOBODY_LARGE,
  readFrames,
  RECEIVER,
  settings,
  STREAMS,
  VERSION,
} from './wire-recording.ts'

const description = JSON.parse(
  readFileSync(new URL(`fixtures/${VERSION}.json`, import.meta.url), 'utf8'),
) as { readonly frames: Readonly<Record<string, number>>; readonly from: { readonly uid: string } }

/** A node that nobody can reach but the recording. */
async function listening() {
  let onLink: ((link: Link) => void) | undefined
  const network: Network = {
    listen: (host, port, accept) => {
      onLink = accept
      return Promise.resolve({ host, port, close: () => Promise.resolve() })
    },
    connect: () => linkOf([]).link,
  }
  const logs = new CapturedLogs()
  const platform = { ...nodePlatform(), network }
  const system = ActorSystem.create(Behaviors.empty, CLUSTER, { platform, logger: logs.logger })
  const cluster = await Cluster.start(system, {
    ...localClusterSettings(),
    ...settings,
    ...RECEIVER,
  })
  // What speaks the protocols of the framework has started then.
  await cluster.whenUp({ timeoutMs: 10_000 })
  const letters: DeadLetter[] = []
  const arrived = new Promise<void>((resolve) => {
    const subscriber = system.systemActorOf<DeadLetter>(
      Behaviors.receive((letter) => {
        letters.push(letter)
        if (letter.recipient.path === NOBODY_LARGE) resolve()
        return Behaviors.same
      }),
      'letters',
    )
    system.eventStream.subscribe(DeadLetterEvents, subscriber)
  })
  const heard: Everything[] = []
  cluster.remoting.register(everythingProtocol, (_, message) => void heard.push(message))
  return { system, cluster, logs, letters, arrived, heard, accept: (link: Link) => onLink?.(link) }
}

function linkOf(closed: string[]): {
  readonly link: Link
  readonly play: (frame: Uint8Array) => void
} {
  let handlers: LinkHandlers | undefined
  return {
    link: {
      remote: 'the recording',
      bufferedBytes: 0,
      attach: (to) => (handlers = to),
      send: () => {},
      close: (_code, reason) => void closed.push(reason),
    },
    play: (frame) => handlers?.onFrame(frame),
  }
}

describe(`frames recorded from version ${VERSION}`, () => {
  it('decode to the original messages on every stream', async () => {
    const node = await listening()
    const closed: string[] = []
    try {
      for (const stream of STREAMS) {
        const frames = readFrames(stream)
        expect(frames).toHaveLength(description.frames[stream] ?? -1)
        expect(frames.length).toBeGreaterThan(2)
        const { link, play } = linkOf(closed)
        node.accept(link)
        for (const frame of frames) play(frame)
      }
      await node.arrived

      expect(closed).toEqual([])
      expect([...node.cluster.metrics.dropped]).toEqual([])
      const told = node.letters.filter(({ recipient }) => recipient.path === NOBODY)
      const messages = told.map(({ message }) => message)
      expect(messages.slice(0, MESSAGES.length)).toEqual(MESSAGES)
      const [refs, replicated, ...others] = messages.slice(MESSAGES.length) as [Refs, Replicated]
      expect(others).toEqual([])
      expect(String(refs.mine)).toMatch(/^troupe:\/\/127\.0\.0\.1:25511\/system\/mine#\d+$/)
      expect(replicated.counter.value).toBe(41)
      expect([...replicated.set.values()]).toEqual(['ada'])
      expect(
        node.letters.map(({ recipient, message }) => [recipient.path, message]),
      ).toContainEqual(['/temp/question', 'to the address of a question'])
      expect(node.letters.at(-1)?.message).toEqual(LARGE)
      expect(node.heard).toEqual([EVERYTHING])
    } finally {
      await node.system.terminate()
    }
  })
})

interface Refs {
  readonly mine: unknown
}
interface Replicated {
  readonly counter: { readonly value: number }
  readonly set: { values(): Iterable<string> }
}
