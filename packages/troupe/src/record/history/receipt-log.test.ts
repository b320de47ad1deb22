import { expect, it } from 'vitest'
import { FakeStore, forSeeds, START } from '../machines.test-support.ts'
import { parseBytes } from '../record.ts'
import { bytesOf, ReceiptLog } from './receipt-log.ts'
import type { Receipt } from './receipt.ts'

const receiptsOf = (events: readonly { bytes: Uint8Array }[]): Receipt[] =>
  events.flatMap(({ bytes }) => parseBytes(bytes) as Receipt[])

it('ReceiptLog finds the latest unexpired receipt of each id, including after reloads and sweeps', () => {
  forSeeds(6, (dice) => {
    const [store, model] = [new FakeStore(), new Map<string, Receipt>()]
    let [log, now] = [new ReceiptLog([], START), START]
    const live = (): Receipt[] => [...model.values()].filter(({ until }) => until >= now)
    const write = (): void => store.apply(log.write(store.revision, now))
    const add = (): void => {
      const id = `r${dice.below(40)}`
      const until = Math.max(model.get(id)?.until ?? 0, now + dice.pick([10, 50, 5_000]))
      model.set(id, { id, until, value: 'v'.repeat(dice.below(9)) })
      log.add(model.get(id) as Receipt)
    }
    const sweep = (): void => {
      log.sweep(now, (receipt) => receipt)
      write()
      expect(new Set(receiptsOf(store.events))).toEqual(new Set(live()))
      expect(log.bytes).toBe(live().reduce((sum, receipt) => sum + bytesOf(receipt), 0))
      expect(log.earliest).toBe(Math.min(...live().map(({ until }) => until)))
    }
    const reload = (): void => {
      write()
      log = new ReceiptLog(store.events, now)
      expect([...model.keys()].flatMap((id) => log.find(id, now) ?? [])).toEqual(live())
    }
    for (let i = 0; i < 400; i++)
      dice.run([50, add], [30, write], [15, () => (now += 10)], [2, reload], [1, sweep])

    now += 5_001
    sweep()
    expect([log.isEmpty, log.bytes, log.size]).toEqual([true, 0, 0])
  })
})

it('ReceiptLog stays under 500 stored events even if one receipt outlives 2,000 others', () => {
  const [store, log] = [new FakeStore(), new ReceiptLog([], START)]
  log.add({ id: 'lasting', until: START + 1e9, value: '1' })
  let [longest, largestWrite] = [0, 0]
  for (let i = 0; i < 2_000; i++) {
    log.add({ id: `r${i}`, until: START + i + 100, value: '1' })
    const write = log.write(store.revision, START + i)
    store.apply(write)
    longest = Math.max(longest, store.events.length)
    largestWrite = Math.max(largestWrite, receiptsOf(write.events).length)
  }

  expect(longest).toBeLessThan(500)
  expect(largestWrite).toBeLessThan(32)
  expect(new ReceiptLog(store.events, START + 2_000).find('lasting', START + 2_000)).toBeDefined()
})

it("ReceiptLog.sweep does not recheck an unreleased receipt until the receipt's checkAt time has passed", () => {
  const log = new ReceiptLog([], START)
  const receipt = { id: 'r', until: START, value: '1', holder: 'h', checkAt: START + 10 }
  log.add(receipt)
  const renew = (each: Receipt): Receipt => ({ ...each, checkAt: START + 99 })

  log.sweep(START + 10, renew)
  expect(log.find('r', START + 10)).toEqual(receipt)
  log.sweep(START + 11, renew)
  expect(receiptsOf(log.write(0, START + 11).events)).toEqual([renew(receipt)])
})
