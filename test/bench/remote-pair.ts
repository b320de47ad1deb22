import { type ChildProcess, fork } from 'node:child_process'
import { connect, type Socket } from 'node:net'
import { Worker } from 'node:worker_threads'
import {
  type ActorRef,
  ActorSystem,
  type Behavior,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
  type Link,
  type Network,
  nodePlatform,
} from '@troupe/actor'
import {
  type AssociationSnapshot,
  Cluster,
  type ClusterSettings,
  localClusterSettings,
  type UniqueAddress,
} from '@troupe/cluster'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { WebSocket } from 'ws'
import { silence } from './harness/bench-system.ts'
import { asking, type Progress, type Spend, spendOf } from './remote-messages.ts'

/**
 * This process, another one (or another thread), and ways between them: a cluster, plain WebSockets,
 * plain TCP.
 */
export class RemotePair {
  readonly taps: LinkTaps = new LinkTaps()
  #system: ActorSystem | undefined
  #cluster: Cluster | undefined
  #other: ChildProcess | Worker | undefined
  #greeting: Greeting | undefined
  #echo: ActorRef<Spend> | undefined
  #sockets: (WebSocket | Socket)[] = []
  #links: Link[] = []
  #started = 0
  #onLoss: (error: Error) => void = () => {}

  get counter(): ActorRef<Spend> {
    return this.#refTo(this.#opened.counter)
  }

  /** Made once, as whoever asks again and again does. */
  get echo(): ActorRef<Spend> {
    return (this.#echo ??= this.#refTo(this.#opened.echo))
  }

  get #opened(): Greeting {
    if (this.#greeting === undefined) throw new Error('the pair is opened in open')
    return this.#greeting
  }

  get cluster(): Cluster {
    if (this.#cluster === undefined) throw new Error('the pair is opened in open')
    return this.#cluster
  }

  #refTo({ path, uid }: Place): ActorRef<Spend> {
    return this.cluster.remoting.remoteRef(this.#opened.self, path, uid)
  }

  start<M>(behavior: Behavior<M>): ActorRef<M> {
    return this.cluster.system.systemActorOf(behavior, `a${++this.#started}`)
  }

  /**
   * `isLossy`: messages may be lost, because a case is about that. `inThread`: the other node is in a
   * thread of this process, and linked without a socket. `settings`: of both nodes.
   */
  async open({
    isLossy = false,
    inThread = false,
    settings = {},
  }: PairOptions = {}): Promise<void> {
    const local = localClusterSettings()
    const real = nodePlatform()
    const isTapped = !inThread && settings.tls === undefined
    const network = this.taps.over(webSocketNetwork())
    const platform = isTapped ? { ...real, network } : real
    const system = ActorSystem.create(Behaviors.empty, 'bench', { logger: silence, platform })
    this.#system = system
    this.#cluster = await Cluster.start(system, {
      ...local,
      transport: inThread ? 'local' : 'websocket',
      reconnectMs: 1,
      ...settings,
    })
    const file = 'test/bench/remote-peer.ts'
    const argv = [this.#cluster.self.address, JSON.stringify(settings)]
    const execArgv = ['--import', './scripts/ts-hook.mjs', '--conditions=@troupe/source']
    const other = inThread
      ? new Worker(`./${file}`, { argv, execArgv })
      : fork(file, argv, { execArgv })
    this.#other = other
    this.#greeting = await new Promise<Greeting>((resolve, reject) => {
      other.once('message', (greeting: unknown) => resolve(greeting as Greeting))
      other.once('exit', (code: number | null) =>
        reject(new Error(`the other process ended with ${code}`)),
      )
    })
    const listener = this.start<DeadLetter>(
      Behaviors.receive(({ reason }) => {
        if (!isLossy) this.#onLoss(new Error(`a message was lost: ${reason}`))
        return Behaviors.same
      }),
    )
    system.eventStream.subscribe(DeadLetterEvents, listener)
    // Links open with the first message; the rounds begin with links that are open.
    await this.ask(0)
  }

  async ask(seq: number): Promise<Progress> {
    return this.echo.ask<Progress>((replyTo) => asking(spendOf(seq), replyTo), {
      timeoutMs: 10_000,
    })
  }

  /** A plain WebSocket to the other process. */
  async webSocket(path: '/echo' | '/json'): Promise<WebSocket> {
    const url = `ws://127.0.0.1:${this.#opened.webSocketPort}${path}`
    const socket = new WebSocket(url, { perMessageDeflate: false })
    this.#sockets.push(socket)
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject))
    return socket
  }

  /** A link as nodes use them, without a node at its ends. */
  async link(onFrame: (frame: Uint8Array) => void): Promise<Link> {
    return new Promise((resolve, reject) => {
      const link = webSocketNetwork().connect('127.0.0.1', this.#opened.linkPort, {
        onOpen: () => resolve(link),
        onFrame,
        onDrain: () => {},
        onClose: (reason) => reject(new Error(reason)),
      })
      this.#links.push(link)
    })
  }

  async tcp(): Promise<Socket> {
    const socket = connect(this.#opened.tcpPort, '127.0.0.1')
    socket.setNoDelay()
    this.#sockets.push(socket)
    await new Promise((resolve, reject) => socket.once('connect', resolve).once('error', reject))
    return socket
  }

  /** How this node stands with the other one's stream of ordinary messages. */
  get ordinary(): AssociationSnapshot['streams'][number] {
    const [association] = this.cluster.associations()
    const stream = association?.streams.find(({ name }) => name === 'ordinary')
    if (stream === undefined) throw new Error('no stream')
    return stream
  }

  /** Resolves when `work` is done; rejects when a message is lost, for then it never would be. */
  until(work: (done: () => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onLoss = reject
      work(resolve)
    })
  }

  async close(): Promise<void> {
    for (const link of this.#links) link.close(1000, 'over')
    for (const socket of this.#sockets) {
      if (socket instanceof WebSocket) socket.terminate()
      else socket.destroy()
    }
    if (this.#other instanceof Worker) await this.#other.terminate()
    else this.#other?.disconnect()
    await this.#system?.terminate()
  }
}

interface PairOptions {
  readonly isLossy?: boolean
  readonly inThread?: boolean
  readonly settings?: Partial<ClusterSettings> | undefined
}

/** Sees the links for ordinary messages that this node dials, to break them or to have them take nothing. */
export class LinkTaps {
  readonly #links = new Set<TappedLink>()
  isStalled = false

  over(network: Network): Network {
    return {
      ...network,
      connect: (host, port, handlers) => {
        const tapped = new TappedLink(this, () => handlers.onDrain())
        tapped.link = network.connect(host, port, {
          ...handlers,
          onOpen: () => handlers.onOpen(),
          onFrame: (frame) => handlers.onFrame(frame),
          onDrain: () => handlers.onDrain(),
          onClose: (reason) => {
            this.#links.delete(tapped)
            handlers.onClose(reason)
          },
        })
        this.#links.add(tapped)
        return tapped
      },
    }
  }

  /** Closes the links for ordinary messages. */
  breakOrdinary(): void {
    const ordinary = [...this.#links].filter(({ isOrdinary }) => isOrdinary)
    for (const link of ordinary) link.close(1000, 'broken on purpose')
  }

  goOn(): void {
    this.isStalled = false
    for (const link of this.#links) link.release()
  }
}

class TappedLink implements Link {
  link: Link | undefined
  isOrdinary = false
  readonly #taps: LinkTaps
  readonly #onDrain: () => void
  #held: Uint8Array[] = []
  #heldBytes = 0
  #hasGreeted = false

  constructor(taps: LinkTaps, onDrain: () => void) {
    this.#taps = taps
    this.#onDrain = onDrain
  }

  attach(): void {}

  send(frame: Uint8Array): void {
    if (!this.#hasGreeted) {
      this.#hasGreeted = true
      // Magic, version, features and the name of the cluster (bench) stand before the stream's number.
      this.isOrdinary = frame[1 + 6 + 1 + 1 + 1 + 'bench'.length] === 1
    }
    if (!this.isOrdinary || !this.#taps.isStalled) this.link?.send(frame)
    else {
      this.#held.push(frame)
      this.#heldBytes += frame.length
    }
  }

  release(): void {
    for (const frame of this.#held.splice(0)) this.link?.send(frame)
    this.#heldBytes = 0
    this.#onDrain()
  }

  get bufferedBytes(): number {
    return (this.link?.bufferedBytes ?? 0) + this.#heldBytes
  }

  get remote(): string {
    return this.link?.remote ?? ''
  }

  close(code: number, reason: string): void {
    this.link?.close(code, reason)
  }
}

interface Place {
  readonly path: string
  readonly uid: number
}
interface Greeting {
  readonly self: UniqueAddress
  readonly counter: Place
  readonly echo: Place
  readonly tcpPort: number
  readonly linkPort: number
  readonly webSocketPort: number
}
