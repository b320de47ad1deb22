/** WebSockets between real `SocketClient`s and `Session`s, on the simulator's time. */
import { createHash } from 'node:crypto'
import type { Random } from 'troupe/actor'
import type { World } from '../../packages/testkit/src/cluster/world.ts'
import { Session } from '../../packages/troupe/src/server/live/session.ts'
import {
  type Entrance,
  Sessions,
  userEntrance,
} from '../../packages/troupe/src/server/live/sessions.ts'
import type { LivePlatform } from '../../packages/troupe/src/client/socket-client.ts'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import { Close, type SocketEvents } from '../../packages/troupe/src/sockets/platform.ts'
import type { Machine } from '../../packages/troupe/src/test/backend.ts'

/** One direction of a connection. It keeps order. */
class Pipe {
  /** Nothing arrives before this time. */
  stalledUntil = 0
  readonly #world: World
  readonly #device: Device
  readonly #queue: { readonly dueAt: number; readonly arrive: () => void }[] = []

  constructor(device: Device) {
    this.#world = device.world
    this.#device = device
  }

  push(arrive: () => void, bytes = 0): void {
    const freeAt = Math.max(this.#queue.at(-1)?.dueAt ?? 0, this.#world.now)
    const dueAt = freeAt + (1_000 * bytes) / this.#device.bytesPerSecond
    if (this.#queue.push({ dueAt, arrive }) === 1) this.#world.after(1, () => this.#drain())
  }

  #drain(): void {
    const { now } = this.#world
    const waitMs = Math.max(this.stalledUntil, this.#queue[0]!.dueAt) - now
    if (waitMs === Infinity) return
    if (waitMs > 0) return this.#world.after(Math.ceil(waitMs) + 1, () => this.#drain())
    const due = this.#queue.splice(0, this.#queue.findLastIndex(({ dueAt }) => dueAt <= now) + 1)
    if (this.#queue.length > 0) this.#world.after(1, () => this.#drain())
    for (const { arrive } of due) arrive()
  }
}

/** `Late` is a proxy that has lost the client, and passes its last frames on much later. */
export type SocketFault = 'Break' | 'Vanish' | 'StallUp' | 'StallDown' | 'Late'

class Socket {
  readonly up: Pipe
  readonly down: Pipe
  readonly #events: SocketEvents
  readonly #node: RunningNode
  readonly #session: Session
  #isOpen = true

  constructor(device: Device, machine: Machine, events: SocketEvents) {
    const node = (this.#node = machine.node!)
    const { count } = device
    this.up = new Pipe(device)
    this.down = new Pipe(device)
    this.#events = events
    const entrance: Entrance = device.isUser
      ? userEntrance(node)
      : { audience: 'Service', identify: async () => true }
    const session = new Session(
      Sessions.of(node),
      {
        send: (frame, onSent) => {
          if (frame.startsWith('{"t":"renew"')) count('token renewed')
          if (session.downlink.isFull) count('socket full')
          if (frame.startsWith('{"t":"part"')) count('frame sent in parts')
          // In front of a slow link, the kernel takes megabytes at once.
          const isBuffered = device.bytesPerSecond < Infinity
          if (isBuffered) node.timers.after(0, onSent)
          // UTF-8 has no encoding for half of a surrogate pair.
          const bytes = Buffer.from(frame)
          this.down.push(() => {
            if (this.#isOpen) events.frame(bytes.toString())
            if (!isBuffered) node.timers.after(0, onSent)
          }, bytes.length)
        },
        ping: () => this.down.push(() => this.#toNode(() => session.control(0))),
        pause: () => {},
        close: (code, reason) => {
          count(`closed: ${reason}`)
          this.down.push(() => this.reset(code, reason))
        },
        terminate: () => {},
      },
      entrance,
    )
    this.#session = session
    this.down.push(() => events.open())
    machine.whileRunning(new Promise(() => {})).catch(() => {
      // The host of a dead process may send no reset.
      if (device.random.below(4) > 0) this.down.push(() => this.reset())
    })
  }

  send(frame: string): void {
    for (let left = frame.length; left > 0; left -= CHUNK_BYTES) {
      const [bytes, isLast] = [Math.min(left, CHUNK_BYTES), left <= CHUNK_BYTES]
      this.#toNode(() => {
        this.#session.read(bytes)
        if (isLast) this.#session.receive(frame)
      }, bytes)
    }
  }

  close(): void {
    this.#toNode(() => this.#session.release())
    this.#isOpen = false
  }

  reset(code: number = Close.abnormal, reason = 'connection reset'): void {
    if (!this.#isOpen) return
    this.close()
    this.#events.close(code, reason)
  }

  /** The node's timer holds the frame back while the process is paused, and drops it after a crash. */
  #toNode(arrive: () => void, bytes = 0): void {
    if (this.#isOpen) this.up.push(() => this.#node.timers.after(0, arrive), bytes)
  }
}

const CHUNK_BYTES = 16 * 1024

export interface DeviceOptions {
  readonly world: World
  readonly machines: readonly Machine[]
  readonly random: Random
  readonly isUser: boolean
  /** Devices with the same prefix generate the same call ids. */
  readonly idPrefix: string
  readonly count: (situation: string) => void
}

/** The platform of one client. Its URLs are the names of nodes. */
export class Device {
  readonly world: World
  readonly random: Random
  readonly isUser: boolean
  readonly count: DeviceOptions['count']
  readonly platform: LivePlatform
  /** Timers, and holds on the process. */
  readonly resources = new Set<object>()
  /** How far its wall clock has been set. */
  clockStepMs = 0
  /** How long it has slept. Its monotonic clock has not counted that. */
  sleptMs = 0
  /** Of each direction of its link. */
  bytesPerSecond = Infinity
  /** Takes the place of the next call id. */
  replayedId: string | undefined
  readonly usedIds: string[] = []
  connections = 0
  #socket: Socket | undefined

  constructor({ world, machines, random, isUser, idPrefix, count }: DeviceOptions) {
    this.world = world
    this.random = random
    this.isUser = isUser
    this.count = count
    const hold = (token: object = {}) => {
      this.resources.add(token)
      return () => this.resources.delete(token)
    }
    this.platform = {
      now: () => world.now + this.clockStepMs,
      elapsed: () => world.now - this.sleptMs,
      random: () => random.next(),
      secret: () => {
        const { replayedId } = this
        this.replayedId = undefined
        if (replayedId !== undefined) return replayedId
        // As on a real platform, it has the 32 hexadecimal digits that a numbered call id needs.
        this.usedIds.push(
          createHash('md5')
            .update(`${idPrefix}-${this.usedIds.length + 1}`)
            .digest('hex'),
        )
        return this.usedIds.at(-1)!
      },
      hold,
      after(delayMs, callback) {
        const cancel = hold()
        world.after(delayMs, () => cancel() && callback())
        return cancel
      },
      connect: (name, events) => {
        const machine = machines.find((each) => each.name === name)!
        if (machine.node === undefined || machine.node.system.coordinatedShutdown.reason) {
          world.after(1, () => events.close(Close.abnormal, 'response: 502'))
          return { send() {}, close() {} }
        }
        this.connections++
        const socket = (this.#socket = new Socket(this, machine, events))
        return {
          send: (frame) => {
            if (/^\{"t":"call".*"isRetry":true/.test(frame as string)) count('call sent again')
            if (/^\{"t":"follow".*"era":/.test(frame as string)) count('follower resumed')
            if ((frame as string).startsWith('{"t":"check"')) count('token checked')
            socket.send(frame as string)
          },
          close: () => socket.close(),
        }
      },
    }
  }

  inject(fault: SocketFault, ms: number): void {
    const { world } = this
    const socket = this.#socket
    if (socket === undefined) return
    const until = fault === 'Vanish' ? Infinity : world.now + ms
    if (fault === 'Break') return socket.reset()
    if (fault !== 'StallDown') socket.up.stalledUntil = until
    if (fault === 'StallDown' || fault === 'Vanish') socket.down.stalledUntil = until
    if (fault === 'Late') world.after(Math.min(ms, 500), () => socket.reset())
  }
}
