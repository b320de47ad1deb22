/** Opens a `troupe/edge` client on the test's clock. It runs production code over a simulated socket. */
import { checkKnownOptions } from '@troupe/actor/spi'
import { IncomingMessage } from 'node:http'
import { checkOptions } from '../edge/client/arguments.ts'
import { EdgeReplica } from '../edge/client/replica.ts'
import { SavedState } from '../edge/client/saved-state.ts'
import { memoryStorage } from '../edge/client/storage.ts'
import { EDGE_PATH } from '../edge/protocol.ts'
import { TroupeError } from '../errors.ts'
import type { RunningNode } from '../node/running-node.ts'
import { Hub } from '../server/edge/hub.ts'
import { Session } from '../server/edge/session.ts'
import {
  type ClientSocket,
  Close,
  type SocketEvents,
  type SocketPlatform,
} from '../sockets/platform.ts'
import { type Backend, machineNamed, namesOf } from './backend.ts'
import { MemorySocket } from './memory-socket.ts'
import type { TestEdge, TestEdgeOptions } from './types.ts'

export async function openDevice(backend: Backend, given: TestEdgeOptions = {}): Promise<TestEdge> {
  checkKnownOptions(given, OPTIONS, TroupeError)
  const { nodes = backend.machines, headers = {}, storage = memoryStorage(), ...options } = given
  const names = namesOf(backend, nodes as never, 'the nodes option of openEdge')
  if (!names.some((name) => machineNamed(backend, name).release.app.edge))
    throw new TroupeError('INVALID_SETTING', 'openEdge needs a node whose app has the edge option')
  if (typeof storage === 'string')
    throw new TroupeError(
      'INVALID_SETTING',
      'the storage of a test device must be an object, such as memoryStorage()',
    )
  checkOptions({ ...options, storage })
  const platform = new DevicePlatform(backend, Object.fromEntries(new Headers(headers)))
  const saved = await SavedState.load(storage, 'the storage', platform)
  const edge = new EdgeReplica(names, options, saved, platform)
  const [whenSynced, whenReached] = [edge.whenSynced.bind(edge), edge.whenReached.bind(edge)]
  return Object.assign(edge, {
    cutOff: () => platform.cutOff(),
    heal: () => platform.heal(),
    whenSynced: (...args) => backend.run(whenSynced(...args)),
    whenReached: (...args) => backend.run(whenReached(...args)),
  } satisfies Partial<TestEdge>)
}

class DevicePlatform implements SocketPlatform {
  readonly #backend: Backend
  readonly #headers: Record<string, string>
  /** The socket events buffered while the simulated client is cut off. `heal` delivers them, as TCP would. */
  #held: (() => void)[] | undefined

  constructor(backend: Backend, headers: Record<string, string>) {
    this.#backend = backend
    this.#headers = headers
  }

  after(delayMs: number, callback: () => void): () => void {
    let pending: (() => void) | undefined = callback
    this.#backend.after(delayMs, () => pending?.())
    return () => (pending = undefined)
  }

  elapsed(): number {
    return this.#backend.now()
  }

  random(): number {
    return this.#backend.deviceRandom.next()
  }

  secret(): string {
    return this.#backend.deviceRandom.id()
  }

  cutOff(): void {
    this.#held ??= []
  }

  heal(): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const deliver of held) deliver()
  }

  connect(name: string, events: SocketEvents): ClientSocket {
    const machine = machineNamed(this.#backend, name)
    const { node } = machine
    let isOpen = true
    let session: Session | undefined
    let closed = (): void => {}
    const carry = (deliver: () => void): void =>
      void this.after(LATENCY_MS, () =>
        this.#held ? isOpen && this.#held.push(deliver) : deliver(),
      )
    const toNode = (work: () => void): void =>
      carry(() => machine.node === node && node?.system.platform.executor.soon(work))
    const fail = (reason: string): void => carry(() => events.close(Close.abnormal, reason))
    const edge = node?.app.edge
    if (node === undefined || edge === undefined) fail('refused the connection')
    else {
      machine
        .whileRunning(new Promise<void>((resolve) => (closed = resolve)))
        .catch(() => fail('has gone down'))
      const request = new IncomingMessage(new MemorySocket() as never)
      Object.assign(request, { method: 'GET', url: EDGE_PATH, headers: this.#headers })
      toNode(() => {
        const hub = hubs.get(node) ?? new Hub(node.system, node.data, edge, this.secret())
        hubs.set(node, hub)
        session = new Session(hub, {
          authorize: (token) => edge.authorize({ token, request }, node),
          send: (frame, onSent) => carry(() => (events.frame(frame), onSent())),
          close: (code, reason) => carry(() => events.close(code, reason)),
        })
        carry(() => events.open())
      })
    }
    return {
      send: (frame) => toNode(() => session?.receive(frame as Uint8Array)),
      close: () => {
        isOpen = false
        this.#held?.splice(0)
        closed()
        toNode(() => session?.release())
      },
    }
  }
}

const hubs = new WeakMap<RunningNode, Hub>()
const LATENCY_MS = 1
const OPTIONS: Record<keyof TestEdgeOptions, true> = {
  nodes: true,
  headers: true,
  storage: true,
  token: true,
  syncIntervalMs: true,
  offline: true,
  onError: true,
}
