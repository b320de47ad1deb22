import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { TimelinePage } from '../src/entity/timeline/text.ts'
import { api, type ApiError } from './api.ts'
import { Problem } from './parts.tsx'

/** The causes and effects of timeline entry `seq`, copied because a busy timeline soon drops old entries. */
export interface FoundFlow {
  readonly seq: number
  readonly page: TimelinePage
}

/**
 * Finds a recent timeline entry that matches `search` and caused replicated writes. The entry's flow (its causes and
 * effects) must contain all `names`. Prefers a flow that has the names in order, and involves no second entity of the
 * entry's type.
 */
export function FlowSearch(props: {
  search: string
  names: readonly string[]
  onFound: (flow: FoundFlow) => void
}): JSX.Element {
  const { search, names, onFound } = props
  const [error, setError] = useState<ApiError>()
  useEffect(() => {
    const controller = new AbortController()
    const { signal } = controller
    const select = (query: string): Promise<TimelinePage> =>
      api().request(`timeline?${query}&actors=true&last=1000`, {}, 10_000, signal)
    const find = async (): Promise<void> => {
      const writers = (await select(search)).entries.filter(({ writes }) => writes)
      setError(undefined)
      let fallback: FoundFlow | undefined
      for (const { seq, type, id } of writers.slice(-CANDIDATES_MAX).reverse()) {
        const page = await select(`flow=${seq}`)
        const firsts = names.map((name) => page.entries.findIndex((entry) => entry.name === name))
        if (firsts.includes(-1)) continue
        const isOrdered = firsts.every((first, i) => first >= (firsts[i - 1] ?? 0))
        if (isOrdered && page.entries.every((entry) => entry.type !== type || entry.id === id))
          return onFound({ seq, page })
        fallback ??= { seq, page }
      }
      if (fallback) onFound(fallback)
    }
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        await find().catch(setError)
        await new Promise((resolve) => setTimeout(resolve, 1_000))
      }
    }
    void repeat()
    return () => controller.abort()
  }, [search])
  return (
    <>
      <Problem error={error} />
      <p class="muted" role="status">
        Waiting for a flow with {names.join(' and ')}.
      </p>
    </>
  )
}

const CANDIDATES_MAX = 10
