import { GCounter, HybridClock, LWWMap } from '@troupe/crdt'
import { expect, it, vi } from 'vitest'
import { Entry } from '../table/replica-table.ts'
import { type Listener, notificationOf, Subscriptions } from './subscriptions.ts'

function counter(name: string): Entry {
  return new Entry(
    name,
    GCounter,
    GCounter.create(new HybridClock('A', { wallMs: () => 1_000_000 })),
  )
}

function count(entry: Entry): void {
  ;(entry.value as GCounter).increment()
}

function fixture() {
  const errors: unknown[] = []
  const subscriptions = new Subscriptions((error) => errors.push(error))
  const change = (entry: Entry): void => {
    const since = entry.changes
    count(entry)
    subscriptions.entryChanged(entry, since)
  }
  return { subscriptions, errors, change }
}

it('Subscriptions notifies a subscriber once per flush, with all entries of the key that changed', () => {
  const { subscriptions } = fixture()
  const clock = new HybridClock('A', { wallMs: () => 1_000_000 })
  const prices = LWWMap.create<string, number>(clock)
  const entry = new Entry('prices', LWWMap, prices)
  const hear = vi.fn<Listener>()
  subscriptions.subscribe('prices', hear)
  for (const name of ['apple', 'pear', 'apple', 'plum']) {
    const since = entry.changes
    prices.put(name, since)
    subscriptions.entryChanged(entry, since)
  }
  subscriptions.flush()
  subscriptions.flush()

  expect(hear).toHaveBeenCalledOnce()
  expect([...(hear.mock.calls[0]?.[0].changed ?? [])]).toEqual(['pear', 'apple', 'plum'])
})

it('Subscriptions notifies the subscribers of every prefix of a key name, including the empty prefix', () => {
  const { subscriptions, change } = fixture()
  const heard: string[] = []
  for (const prefix of ['', 's', 'site-1', 'site-1|', 'site-2', 'site-1|slot|bucket-70']) {
    subscriptions.subscribePrefix(prefix, ({ name }) => heard.push(`${prefix} → ${name}`))
  }
  change(counter('site-1|slot|bucket-7'))
  subscriptions.flush()

  expect(heard).toEqual([
    ' → site-1|slot|bucket-7',
    's → site-1|slot|bucket-7',
    'site-1 → site-1|slot|bucket-7',
    'site-1| → site-1|slot|bucket-7',
  ])
})

it('Subscriptions does not notify a key or prefix subscriber that has unsubscribed', () => {
  const { subscriptions, change } = fixture()
  const hear = vi.fn<Listener>()
  const ends = [subscriptions.subscribe('k', hear), subscriptions.subscribePrefix('k', hear)]
  for (const end of ends) end()
  for (const end of ends) end()

  change(counter('k'))
  subscriptions.flush()
  expect(hear).not.toHaveBeenCalled()
})

it('Subscriptions keeps notifying a prefix subscriber after another subscriber of that prefix unsubscribes twice', () => {
  const { subscriptions, change } = fixture()
  const hear = vi.fn<Listener>()
  const end = subscriptions.subscribePrefix('k', () => {})
  subscriptions.subscribePrefix('k', hear)
  end()
  end()

  change(counter('k1'))
  subscriptions.flush()
  expect(hear).toHaveBeenCalledOnce()
})

it('Subscriptions reports the error of a subscriber that throws, and still notifies the other subscribers', () => {
  const { subscriptions, errors, change } = fixture()
  const hear = vi.fn<Listener>()
  const failure = new Error('listener failed')
  subscriptions.subscribe('k', () => {
    throw failure
  })
  subscriptions.subscribe('k', hear)
  change(counter('k'))
  subscriptions.flush()

  expect(hear).toHaveBeenCalledOnce()
  expect(errors).toEqual([failure])
})

it('notificationOf lists no changed entries for a deleted key', () => {
  const entry = counter('k')
  count(entry)
  entry.delete(0)

  expect([...notificationOf(entry, 0).changed]).toEqual([])
})
