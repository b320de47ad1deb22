import type { JSX } from 'preact'
import { api, asJson } from './api.ts'
import { aboutToSend, ShownOutcome, useOutcome } from './outcome.tsx'
import { withFields } from './parts.tsx'
import { select, selected } from './selection.ts'

/** Sends a message as `troupe ask` and `troupe tell` do. Only a sharded actor has an `id`. */
export function MessageForm({
  name,
  id = '',
  nodes,
}: {
  name: string
  id: string | undefined
  nodes: readonly string[]
}): JSX.Element {
  const [outcome, run] = useOutcome()
  const target = id === '' ? name : `${name}/${id}`
  const node = selected('node') ?? ''
  const send = withFields(({ verb = 'ask', message = '' }) => {
    const path = `actors/${verb}?${new URLSearchParams({ target, ...(node && { node }) }).toString()}`
    run(`${path} ${message}`, 'Sending…', async () => {
      const sent = await aboutToSend({ type: name, id, ...nameOf(message) })
      const reply = await api().request(path, { method: 'POST', body: message }, 60_000)
      const text = verb === 'ask' ? `Reply from ${target}: ${asJson(reply)}` : `Sent to ${target}.`
      return { text, sent }
    })
  })
  return (
    <>
      <form onSubmit={send}>
        <label class="wide">
          Message (JSON)
          <input name="message" placeholder='{"type":"Get"}' required />
        </label>
        <label>
          From node
          <select value={node} onChange={(event) => select({ node: event.currentTarget.value })}>
            {Array.from(new Set(['', ...nodes, node]), (each) => (
              <option value={each}>{each || 'Any'}</option>
            ))}
          </select>
        </label>
        <button name="verb" value="ask">
          Ask
        </button>
        <button name="verb" value="tell">
          Tell
        </button>
      </form>
      <ShownOutcome {...outcome} />
    </>
  )
}

/** Returns the name under which the timeline lists a message, if it has a `type`. */
function nameOf(json: string): { name?: string } {
  try {
    const { type } = JSON.parse(json) as { type?: unknown }
    return typeof type === 'string' ? { name: type } : {}
  } catch {
    return {}
  }
}
