import { useEffect, useState } from 'preact/hooks'
import { GatewayClient } from '../src/gateway/http-client.ts'
import { encode } from '../src/values.ts'

export const TOKEN = 'troupe-token'
export type ApiError = Error & { readonly code?: string; readonly details?: unknown }

export function api(): GatewayClient {
  return new GatewayClient(new URL('.', location.href), sessionStorage.getItem(TOKEN) ?? undefined)
}

export interface Polled<T> {
  /** The latest result, kept while requests fail. */
  readonly value?: T | undefined
  readonly error?: ApiError
}

/** Requests `path` repeatedly, one request at a time, and at once when `version` changes. */
export function usePolled<T>(path: string, everyMs: number, version?: unknown): Polled<T> {
  const [state, setState] = useState<Polled<T> & { path?: string }>({})
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const poll = async (): Promise<void> => {
      try {
        setState({ path, value: await api().request<T>(path, {}, 10_000, signal) })
      } catch (error) {
        if (signal.aborted) return
        setState((old) => ({
          path,
          value: old.path === path ? old.value : undefined,
          error: error as ApiError,
        }))
      }
      setTimeout(() => void poll(), everyMs)
    }
    void poll()
    return () => controller.abort()
  }, [path, everyMs, version])
  return state.path === path ? state : {}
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
