import type { X509Certificate } from 'node:crypto'
import type { Link, LinkHandlers } from '@troupe/actor'
import { WebSocket } from 'ws'
import type { AttestedLink } from './attested-link.ts'
import type { BusyPoll } from './busy-poll.ts'
import { certifiesHost } from './websocket-certificates.ts'

/** A link over a WebSocket, with one binary message per frame. */
export class WebSocketLink implements Link {
  readonly remote: string
  readonly #busyPoll: BusyPoll | undefined
  readonly #onWritten = (): void => this.#runOrClose(() => this.#handlers?.onDrain())
  #webSocket: WebSocket | undefined
  #handlers: LinkHandlers | undefined
  #isClosed = false

  constructor(remote: string, poll: BusyPoll | undefined) {
    this.remote = remote
    this.#busyPoll = poll
  }

  attach(handlers: LinkHandlers): void {
    this.#handlers = handlers
  }

  /** Binds the link to `webSocket`. `explain` turns an error during opening into a close reason. */
  bindSocket(webSocket: WebSocket, explain: (error: Error) => string = reasonOf): void {
    this.#webSocket = webSocket
    let failure: string | undefined
    let hasOpened = false
    const opened = (): void => {
      hasOpened = true
      this.#runOrClose(() => this.#handlers?.onOpen())
    }
    webSocket.on('error', (error) => (failure = hasOpened ? reasonOf(error) : explain(error)))
    webSocket.on('message', (frame, isBinary) => {
      if (!isBinary) this.close(1003, 'binary frames only')
      else if (!this.#isClosed) {
        this.#busyPoll?.onFrameReceived()
        this.#runOrClose(() => this.#handlers?.onFrame(frame as Buffer))
      }
    })
    webSocket.on('close', (code, reason) =>
      this.#markClosed(failure ?? (reason.toString('utf8') || `closed with code ${code}`)),
    )
    if (webSocket.readyState === WebSocket.OPEN) opened()
    else webSocket.on('open', opened)
  }

  /** Runs a socket callback. An exception closes this link with a logged reason, instead of ending the process. */
  #runOrClose(callback: () => void): void {
    try {
      callback()
    } catch (error) {
      this.close(1011, `internal error: ${reasonOf(error)}`)
    }
  }

  #markClosed(reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#handlers?.onClose(reason)
  }

  send(frame: Uint8Array): void {
    const webSocket = this.#webSocket
    if (this.#isClosed || webSocket?.readyState !== WebSocket.OPEN) return
    // Pass no options: `ws` would copy them for each frame, and it sends bytes as binary anyway.
    webSocket.send(frame, this.#onWritten)
    this.#busyPoll?.onFrameSent()
  }

  get bufferedBytes(): number {
    return this.#webSocket?.bufferedAmount ?? 0
  }

  close(code: number, reason: string): void {
    if (this.#isClosed) return
    this.#markClosed(reason)
    this.#webSocket?.close(code, truncateUtf8(reason, REASON_BYTES_MAX))
  }
}

/** An inbound link over TLS. */
export class TlsLink extends WebSocketLink implements AttestedLink {
  readonly #certificate: X509Certificate | undefined

  constructor(
    remote: string,
    poll: BusyPoll | undefined,
    certificate: X509Certificate | undefined,
  ) {
    super(remote, poll)
    this.#certificate = certificate
  }

  isAttestedAs(host: string): boolean {
    return this.#certificate !== undefined && certifiesHost(this.#certificate, host)
  }
}

/**
 * Returns an error's message. Unwraps the AggregateError of a host with several addresses, whose own message is empty.
 */
export function reasonOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(reasonOf).join('; ')
  return String((error as Partial<Error> | undefined)?.message ?? error)
}

/** Truncates text at a UTF-8 character boundary. A close reason may quote arbitrary text from a peer. */
function truncateUtf8(text: string, bytesMax: number): string {
  const bytes = Buffer.from(text, 'utf8')
  if (bytes.length <= bytesMax) return text
  let end = bytesMax
  while (end > 0 && ((bytes[end] ?? 0) & 0b1100_0000) === 0b1000_0000) end--
  return bytes.toString('utf8', 0, end)
}

/** WebSocket's size limit for a close reason. */
const REASON_BYTES_MAX = 123
