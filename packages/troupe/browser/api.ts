import { useEffect, useRef, useState } from 'preact/hooks'
import { watchedValues, WRITES_QUERY } from '../src/client/live-client.ts'
import { GatewayClient } from '../src/client/http-client.ts'
import { serviceTransport } from '../src/client/websocket-client.ts'
import { encode } from '../src/values.ts'

export const TOKEN = 'troupe-token'
export type ApiError = Error & { readonly code?: string; readonly details?: unknown }

export function api(): GatewayClient {
  return new GatewayClient(new URL('.', location.href), sessionStorage.getItem(TOKEN) ?? undefined)
}

export interface Polled<T> {
  /** The latest result. It is dropped when a request fails, and kept beside an error while the next one is late. */
  readonly value?: T | undefined
  readonly error?: ApiError
  /** The time until the next request. */
  readonly pauseMs?: number
}

/** The duration of this page's fastest request, as an estimate of the network's round trip. */
let roundTripMs = Infinity
/** A costly poll pauses this many times as long as the nodes work on it, so that it takes about 1 % of their time. */
const PAUSE_FACTOR = 100
const PAUSE_MS_MAX = 30_000
const TIMEOUT_MS = 10_000
/** Longer than the 2 s for which a report waits for a silent node. */
export const LATE_MS = 4_000
/** The error of a poll that has waited for `LATE_MS`. */
export const LATE: ApiError = Object.assign(
  new Error('a node or the store does not reply in time. What is shown here may be outdated'),
  { code: 'NO_REPLY' },
)

/**
 * Requests `path` every `everyMs`, and at once when `version` changes. With `isComplete`, which tells
 * whether all nodes have replied, a costly request gets a longer pause.
 */
export function usePolled<T>(
  path: string,
  everyMs: number,
  version?: unknown,
  isComplete?: (value: T) => boolean,
): Polled<T> {
  const [state, setState] = useState<Polled<T> & { path?: string }>({})
  const hurry = useRef(() => {})
  useEffect(() => hurry.current(), [version])
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const poll = async (): Promise<void> => {
      // The fastest recent request shows the cost. Others may have waited for a busy node.
      let recentMs = [0]
      let pauseMs = everyMs
      while (!signal.aborted) {
        const hurried = new Promise<void>((resolve) => (hurry.current = resolve))
        const startedAt = performance.now()
        const late = setTimeout(
          () => setState((old) => ({ error: LATE, ...(old.path === path && old), path })),
          LATE_MS,
        )
        try {
          const value = await api().request<T>(path, {}, TIMEOUT_MS, signal)
          const tookMs = performance.now() - startedAt
          roundTripMs = Math.min(roundTripMs, tookMs)
          if (isComplete?.(value)) recentMs = [...recentMs.slice(-2), tookMs - roundTripMs]
          pauseMs = Math.max(everyMs, Math.min(PAUSE_FACTOR * Math.min(...recentMs), PAUSE_MS_MAX))
          setState({ path, value, pauseMs })
        } catch (error) {
          if (signal.aborted) return
          // The client calls a timeout UNREACHABLE, although the server may only be waiting for another node.
          const isTimeout = performance.now() - startedAt >= TIMEOUT_MS - 100
          setState({ path, error: isTimeout ? LATE : (error as ApiError) })
        } finally {
          clearTimeout(late)
        }
        await Promise.race([hurried, new Promise((resolve) => setTimeout(resolve, pauseMs))])
      }
    }
    void poll()
    return () => controller.abort()
  }, [path, everyMs])
  return state.path === path ? state : {}
}

/** Returns a function that runs an action, unless one with the same key is still running. */
export function useOnce(): (key: string, action: () => Promise<unknown>) => void {
  const running = useRef(new Set<string>()).current
  return (key, action) => {
    if (running.has(key)) return
    running.add(key)
    void action().finally(() => running.delete(key))
  }
}

/** Returns a value that changes soon after each write to the entity. It never changes if a proxy blocks WebSockets. */
export function useWrites(type: string, id: string): unknown {
  const [writes, setWrites] = useState<unknown>()
  useEffect(() => {
    const controller = new AbortController()
    const transport = serviceTransport(
      new URL('.', location.href),
      sessionStorage.getItem(TOKEN) ?? undefined,
      'http',
    )
    const watch = async (): Promise<void> => {
      const query = { type, id, name: WRITES_QUERY }
      const { signal } = controller
      for await (const value of watchedValues(
        (request) => transport.subscribe(request),
        query,
        [],
        { signal },
      )) {
        setWrites(value)
        await new Promise((resolve) => setTimeout(resolve, 100))
      }
    }
    // The error can be ignored: the page also polls, and shows polling errors.
    watch().catch(() => {})
    return () => controller.abort()
  }, [type, id])
  return writes
}

export function timeText(at: number): string {
  const date = new Date(at)
  const local = new Date(at - 60_000 * date.getTimezoneOffset()).toJSON()
  if (local === null) return 'never'
  const isToday = date.toDateString() === new Date().toDateString()
  return local.slice(isToday ? -13 : 0, -1).replace('T', ' ')
}

export function asJson(value: unknown): string {
  return value === undefined
    ? 'undefined'
    : JSON.stringify(JSON.parse(encode(value, 'value', Infinity)), null, 2)
}

export function errorText({ code, name, message, details }: ApiError): string {
  const head = code === message ? message : `${code ?? name}: ${message}`
  return details === undefined ? head : `${head}\n${asJson(details)}`
}
