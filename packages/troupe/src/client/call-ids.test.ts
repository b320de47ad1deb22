import { expect, it } from 'vitest'
import { TroupeError, UserError } from '../errors.ts'
import { CallIds, formatCallId, parseCallId } from './call-ids.ts'

function client() {
  let sessions = 0
  const ids = new CallIds(() => String(++sessions).padStart(32, '0'))
  return (entityId: string) => {
    let [id, settle] = ['', (_error?: Error) => {}]
    const done = ids.run(entityId, (callId) => {
      id = callId
      return new Promise<void>(
        (resolve, reject) => (settle = (error) => (error ? reject(error) : resolve())),
      )
    })
    return { ...parseCallId(id), end: (error?: Error) => (settle(error), done.catch(() => {})) }
  }
}

it("CallIds acknowledges an entity's replies only up to the oldest pending call to that entity", async () => {
  const call = client()
  const [first, second] = [call('a'), call('a')]
  await second.end()
  expect([call('a').floor, call('b').floor]).toEqual([1, 4])
  await first.end(new UserError('NO_FUNDS', 'no funds'))
  expect(call('a')).toMatchObject({ session: first.session, sequence: 5, floor: 3 })
})

it.each([new Error('aborted'), new TroupeError('CALL_TIMED_OUT', 'late')])(
  'CallIds starts a new session after a call ends without a reply: %s',
  async (error) => {
    const call = client()
    const first = call('a')
    await first.end(error)
    expect(call('a').session).not.toBe(first.session)
  },
)

it('parseCallId parses an id from formatCallId, and returns undefined for a custom call id', () => {
  const number = { session: 'f'.repeat(32), sequence: 1e15, floor: 1e15 }
  expect(formatCallId(number)).toMatch(/^[\w-]{16,64}$/)
  expect(parseCallId(formatCallId(number))).toEqual(number)
  for (const id of ['troupe-my-own-long-call-id-2-1', `scope:${formatCallId(number)}`])
    expect(parseCallId(id)).toBeUndefined()
})
