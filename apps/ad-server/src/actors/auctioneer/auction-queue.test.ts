import { expect, it } from 'vitest'
import { AuctionQueue } from './auction-queue.ts'

function queueOf(names: string) {
  const queue = new AuctionQueue()
  let started = ''
  const refs = Object.fromEntries(
    names.split('').map((name) => [name, { tell: () => (started += name) } as never]),
  )
  return {
    join: (name: string, isUrgent = false) => queue.join(refs[name]!, isUrgent),
    leave: (name: string) => queue.leave(refs[name]!),
    started: () => started,
  }
}

it('AuctionQueue runs at most two auctioneers at once', () => {
  const { join, leave, started } = queueOf('abcd')
  for (const name of 'abcdca') join(name)
  expect(started()).toBe('ab')

  for (const name of 'bacd') leave(name)
  expect(started()).toBe('abcd')
})

it('AuctionQueue moves a waiting auctioneer to the front if it is enqueued again as urgent', () => {
  const { join, leave, started } = queueOf('abcd')
  for (const name of 'abcd') join(name)
  join('d', true)

  for (const name of 'abdc') leave(name)
  expect(started()).toBe('abdc')
})

it('AuctionQueue does not start an auctioneer that left the queue before its turn', () => {
  const { join, leave, started } = queueOf('abcd')
  for (const name of 'abcd') join(name, name === 'c')

  for (const name of 'cab') leave(name)
  expect(started()).toBe('abd')
})
