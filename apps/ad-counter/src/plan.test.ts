import { describe, expect, it } from 'vitest'
import { offlinePlan, onlinePlan, type PlanOptions } from './plan.ts'

const options: PlanOptions = { clients: ['a', 'b', 'c', 'd', 'e'], requests: 50, seed: 1 }

describe("the ad counter's request plan", () => {
  it('is the same for the same seed, and differs for another seed', () => {
    expect(onlinePlan(options)).toEqual(onlinePlan(options))
    expect(offlinePlan(options)).toEqual(offlinePlan(options))
    expect(onlinePlan({ ...options, seed: 2 })).not.toEqual(onlinePlan(options))
  })

  it('has the requested number of ad requests, and uses every client', () => {
    const plan = onlinePlan(options)

    expect(plan).toHaveLength(50)
    expect(new Set(plan.map(({ client }) => client))).toEqual(new Set(options.clients))
  })

  it('takes two different clients offline at the start of the offline round, and reconnects them at different times', () => {
    const plan = offlinePlan(options)
    const [first, second] = plan
    const back = plan.flatMap((step, at) => (step.type === 'GoOnline' ? [[step.client, at]] : []))

    expect([first?.type, second?.type]).toEqual(['GoOffline', 'GoOffline'])
    expect(first?.client).not.toBe(second?.client)
    expect(back).toEqual([
      [first?.client, 32],
      [second?.client, 53],
    ])
  })

  it.each([1, 2, 3])(
    'leaves at least one client online, and reconnects those that it takes offline (client count: %d)',
    (count) => {
      const clients = options.clients.slice(0, count)
      for (const requests of [0, 1, 2, 10]) {
        const plan = offlinePlan({ clients, requests, seed: 3 })
        const away = plan.filter(({ type }) => type === 'GoOffline').map(({ client }) => client)
        const back = plan.filter(({ type }) => type === 'GoOnline').map(({ client }) => client)

        expect(back).toEqual(away)
        expect(away.length).toBeLessThan(count)
        expect(plan.filter(({ type }) => type === 'View')).toHaveLength(requests)
      }
    },
  )
})
