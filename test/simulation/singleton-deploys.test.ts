import { actor, defineApp, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { expect, it } from 'vitest'
import { seeds } from './seeds.ts'
import { simulateBoth } from './simulate-both.ts'

interface Numbered {
  readonly sender: number
  readonly n: number
}

/** By sender: how many messages it has sent, and the numbers that were handled. */
let senders: { sent: number; readonly handled: number[] }[] = []
let isBusy = false
/** Completes the stash of the instance that runs at the end. */
let completeLast = () => {}
let pick = <T>(...choices: T[]): T => choices[0] as T
const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms))

function ledger() {
  const [openMs, workMs, closeMs] = [
    pick(0, 0, 500, 4_000),
    pick(0, 0, 60),
    pick(0, 0, 4_000, 12_000),
  ]
  return Behaviors.withResource({ open: () => sleep(openMs), close: () => sleep(closeMs) }, () =>
    Behaviors.receive<Numbered>(async ({ sender, n }) => {
      if (isBusy && workMs > 0) await sleep(workMs)
      senders[sender]?.handled.push(n)
      return Behaviors.same
    }),
  )
}

/** Stashes its messages. Its slow `close` completes them, or leaves them to the successor. */
function stashingLedger() {
  const [closeMs, completes] = [pick(12_000, 6_000, 0), pick(true, false, false)]
  return Behaviors.setup<Numbered>((context) => {
    const batch = context.stash(100_000)
    const accepted: Numbered[] = []
    // Records what this instance accepted, so a stash that has moved too early shows as duplicates.
    const complete = () => {
      batch.forEach(() => {})
      for (const { sender, n } of accepted) senders[sender]?.handled.push(n)
    }
    const close = () => sleep(closeMs).then(() => void (completes && complete()))
    completeLast = complete
    return Behaviors.withResource({ open() {}, close }, () =>
      Behaviors.receive(
        (message) => (accepted.push(message), batch.stash(message), Behaviors.same),
      ),
    )
  })
}

let current = ledger
const Ledger = actor('ledger', () => current(), { singleton: true, stopTimeoutMs: 4_000 })
const Sender = actor<'Tick'>('sender', (node) =>
  Behaviors.setup(({ timers }) => {
    const own = { sent: 0, handled: [] }
    const sender = senders.push(own) - 1
    timers.startTimerWithFixedDelay('tick', 'Tick', 100)
    return Behaviors.receive(() => {
      if (isBusy) refOf(node, Ledger).tell({ sender, n: own.sent++ })
      return Behaviors.same
    })
  }),
)
const app = defineApp({ name: 'books', entities: {}, actors: [Ledger, Sender] })

it('a singleton handles each message once and in order through deploys', () =>
  deploys('singleton deploys', ledger, 8))

it("through deploys, a singleton's stashed messages are processed once and in order, by its slow close() or by its successor", () =>
  deploys('singleton deploys with a stash', stashingLedger, 3))

async function deploys(name: string, behavior: typeof ledger, count: number) {
  current = behavior
  const options = { name, nodes: 4, seeds: seeds(count) }
  await simulateBoth(app, options, async (t) => {
    pick = (...choices) => choices[t.random.below(choices.length)]!
    try {
      isBusy = true
      t.network.delay(pick(0, 20, 150), pick(undefined, ['b'], ['d']))
      let byAge = [...t.nodes]
      for (let round = 0; round < 4; round++) {
        await t.clock.advance(pick(0, 0, 300, 3_000))
        const leaving = pick([0], [0], [0, 1], [0, 1], [0, 3], [2]).map((i) => byAge[i]!)
        const gapMs = pick(0, 500, 2_000, 3_500, 6_000)
        await t.run(
          Promise.all(leaving.map((node, i) => sleep(i * gapMs).then(() => node.leave()))),
        )
        for (const node of leaving) await node.restart()
        byAge = [...byAge.filter((node) => !leaving.includes(node)), ...leaving]
      }
      isBusy = false
      await t.clock.advance('20s')
      completeLast()

      const outcomes = senders.map(({ sent, handled }) => ({
        lost: sent - handled.length,
        firstOutOfOrder: handled.findIndex((n, i) => n !== i),
      }))
      expect(outcomes).toEqual(senders.map(() => ({ lost: 0, firstOutOfOrder: -1 })))
    } finally {
      isBusy = false
      senders = []
      completeLast = () => {}
      pick = (...choices) => choices[0]!
    }
  })
}
