import type { JSX } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { api, type ApiError, asJson, errorText } from './api.ts'
import { withFields } from './parts.tsx'

/** Sends a message as `troupe ask` and `troupe tell` do. `target` is `TYPE/ID`, or the name of an actor. */
export function MessageForm({ target }: { target: string }): JSX.Element {
  const [outcome, setOutcome] = useState('')
  const sentCount = useRef(0)
  const send = withFields(async ({ verb = 'ask', message = '' }) => {
    const number = ++sentCount.current
    setOutcome('Sending…')
    const path = `actors/${verb}?${new URLSearchParams({ target }).toString()}`
    const text = await api()
      .request(path, { method: 'POST', body: message }, 60_000)
      .then((reply) =>
        verb === 'ask' ? `Reply from ${target}: ${asJson(reply)}` : `Sent to ${target}.`,
      )
      .catch((error: ApiError) => errorText(error))
    // A slow ask must not replace the outcome of a later message.
    if (number === sentCount.current) setOutcome(text)
  })
  return (
    <>
      <form onSubmit={send}>
        <label>
          Message (JSON)
          <input name="message" placeholder='{"type":"Get"}' required />
        </label>
        <button name="verb" value="ask">
          Ask
        </button>
        <button name="verb" value="tell">
          Tell
        </button>
      </form>
      <pre role="status">{outcome}</pre>
    </>
  )
}
