import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { TimelinePage } from '../src/entity/timeline/text.ts'
import { api, type ApiError, useOnce, usePolled } from './api.ts'
import { Problem } from './parts.tsx'
import { linkTo } from './timeline.tsx'

/** Identifies a message or call that the user sends: its target, and the timeline's last entry before it. */
type Sent = Readonly<Record<'type' | 'id' | 'after', string> & { name?: string }>

/** The outcome of the user's latest message, call or repair. */
interface Outcome {
  readonly text?: string
  readonly error?: ApiError
  readonly sent?: Sent | undefined
}

/** Returns the latest outcome, and a function that starts a request unless one with the same key is still running. */
export function useOutcome(): [
  Outcome,
  (key: string, waiting: string, request: () => Promise<Outcome>) => void,
] {
  const [outcome, setOutcome] = useState<Outcome>({})
  const count = useRef(0)
  const once = useOnce()
  return [
    outcome,
    (key, waiting, request) =>
      once(key, async () => {
        const number = ++count.current
        setOutcome({ text: waiting })
        const result = await request().catch((error: ApiError) => ({ error }))
        // A slow request must not replace the outcome of a later one.
        if (number === count.current) setOutcome(result)
      }),
  ]
}

export function ShownOutcome({ text, error, sent }: Outcome): JSX.Element {
  return (
    <>
      <Problem error={error} />
      {sent && <SentFailures sent={sent} />}
      <pre role="status">{text}</pre>
    </>
  )
}

/** Notes where the timeline ends. Call it just before sending. */
export async function aboutToSend(target: Omit<Sent, 'after'>): Promise<Sent> {
  const { lastSeq } = await api().request<TimelinePage>('timeline?actors=true&last=1')
  return { ...target, after: String(lastSeq) }
}

/** Lists the failures that a message or call has led to, which neither a tell nor a reply reports. */
function SentFailures({ sent }: { sent: Sent }): JSX.Element {
  const query = { ...sent, actors: 'true', effects: 'true', failures: 'true', last: '5' }
  const { value, error } = usePolled<TimelinePage>(
    `timeline?${new URLSearchParams(query).toString()}`,
    1_000,
  )
  const failures = value?.entries.filter(({ status }) => /failed|unconfirmed/.test(status)) ?? []
  return (
    <>
      <Problem error={error} />
      {failures.map(({ seq, kind, type, id, name, status, errorText }) => (
        <p class="problem" role="alert">
          {kind === 'write' ? `The write to ${id}` : `${name} to ${type}${id && `/${id}`}`}{' '}
          {status === 'failed' ? 'failed' : 'is unconfirmed'}: {errorText}{' '}
          <a href={linkTo({ flow: String(seq) })}>Show in the timeline</a>
        </p>
      ))}
    </>
  )
}
