import { expect, it } from 'vitest'
import { forgottenRemnantsIn } from './forgotten-ids.ts'

it('forgottenRemnantsIn returns the inactive remnants that were forgotten later, but none that was needed since', () => {
  const forgotten = forgottenRemnantsIn([
    { kind: 'Inactive', name: 'returned', ageMs: 900 },
    { kind: 'Forgotten', name: 'returned', ageMs: 100 },
    { kind: 'Inactive', name: 'taken over again', ageMs: 50 },
    { kind: 'Forgotten', name: 'taken over again', ageMs: 100 },
    { kind: 'Inactive', name: 'waiting', ageMs: 900 },
    { kind: 'Forgotten', name: 'gone', ageMs: 100 },
  ])

  expect([...forgotten]).toEqual(['returned'])
})
