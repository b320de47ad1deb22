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

it('forgottenRemnantsIn leaves out the types whose values are restored later', () => {
  const [inSet, inCounter] = ['["ORSet","gone"]', '["GCounter","gone"]']
  const ages = [inSet, inCounter].flatMap((name) => [
    { kind: 'Inactive', name, ageMs: 900 } as const,
    { kind: 'Forgotten', name, ageMs: 100 } as const,
  ])

  expect([...forgottenRemnantsIn(ages, new Set(['ORSet']))]).toEqual([inCounter])
})
