import { type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit, BehaviorTestKit } from '@troupe/testkit'
import { expect, it } from 'vitest'
import { sized } from '../repo/sized.ts'
import { sleep } from './sleep.ts'

const supervised = <M>(behavior: Behavior<M>) =>
  Behaviors.supervise(behavior).onFailure(
    SupervisorStrategy.restartWithBackoff({ minMs: 50, maxMs: 50 }),
  )

function fixture() {
  const kit = ActorTestKit.create()
  const notes: string[] = []
  const after = (ms: number, note: string) => () =>
    sleep(kit.system, ms).then(() => notes.push(note))
  const holding = (name: string, inner: Behavior<string>, closeMs = 200) =>
    Behaviors.withResource(
      { open: after(10, `open ${name}`), close: after(closeMs, `close ${name}`) },
      () => inner,
    )
  const worker = Behaviors.receive<string>(
    (message) => {
      if (message === 'fail') throw new Error('bad message')
      notes.push(message)
      return message === 'stop' ? Behaviors.stopped : Behaviors.same
    },
    ({ type }) => (notes.push(type), Behaviors.same),
  )
  const run = async (behavior: Behavior<string>, ...messages: string[]) => {
    const ref = kit.spawn(behavior)
    for (const message of messages) ref.tell(message)
    await kit.clock.advance('1m')
    return notes.join(', ')
  }
  const errors = (phrase: string) => kit.logs.withPhrase(phrase).map(({ fields }) => fields['err'])
  return { kit, notes, holding, worker, run, errors }
}

it('a restart closes only the withResource resources inside the supervisor, innermost first', async () => {
  const { holding, worker, run } = fixture()
  const behavior = holding('a', supervised(holding('b', holding('c', worker))))
  expect(await run(behavior, 'one', 'fail', 'stop')).toBe(
    'open a, open b, open c, one, PreRestart, close c, close b, open b, open c, stop, PostStop, close c, close b, close a',
  )
})

it('withResource keeps the resource open when the actor resumes after a failure, even inside an interceptor', async () => {
  const { holding, worker, run } = fixture()
  const behavior = Behaviors.supervise(Behaviors.withLogFields(holding('a', worker), {}))
  expect(await run(behavior.onFailure(SupervisorStrategy.resume), 'fail', 'one')).toBe(
    'open a, one',
  )
})

it('a withResource behavior returned by a message handler opens its resource, and closes it when the actor stops', async () => {
  const { holding, worker, run } = fixture()
  const idle = Behaviors.receive<string>(() => holding('a', worker))
  expect(await run(idle, 'connect', 'stop')).toBe('open a, stop, PostStop, close a')
})

it("a system shutdown closes a child actor's resource before its parent's, and waits for a close that outlasts the phase timeout", async () => {
  const { kit, notes, holding, run } = fixture()
  const parent = Behaviors.setup<string>((context) => {
    context.spawn(holding('child', Behaviors.ignore))
    return Behaviors.ignore
  })
  await run(holding('parent', parent, 20_000))
  void kit.system.terminate().then(() => notes.push('terminated'))
  await kit.clock.advance('1m')
  expect(notes.slice(2)).toEqual(['close child', 'close parent', 'terminated'])
})

it.each([
  ['refused', () => Promise.reject(new Error('refused'))],
  ['JSON', () => JSON.parse('{')],
  ['within 30000 ms', () => new Promise(() => {})],
])(
  'withResource logs an open or close function that rejects, throws or hangs (error text: %s)',
  async (text, failing) => {
    const { notes, worker, run, errors } = fixture()
    const error = { message: expect.stringContaining(text) }
    const close = () => notes.push('close')
    expect(
      await run(
        Behaviors.withResource({ open: failing, close }, () => worker),
        'one',
      ),
    ).toBe('')
    expect(errors('actor failed')).toMatchObject([error])

    const unclosable = Behaviors.withResource({ open: () => 1, close: failing }, () => worker)
    expect(await run(supervised(unclosable), 'fail', 'one')).toBe('PreRestart, one')
    expect(errors('resource failed to close, and may still be open')).toMatchObject([error])
  },
)

it('withResource rejects a missing close function, and cannot be used inside orElse', async () => {
  const { holding, worker, run, errors } = fixture()
  expect(() => Behaviors.withResource({ open() {} } as never, () => worker)).toThrow(
    'three functions',
  )
  expect(await run(Behaviors.orElse(holding('a', worker), worker))).toBe('')
  expect(errors('actor failed')).toMatchObject([{ code: 'INVALID_BEHAVIOR' }])
})

it('withResource works in BehaviorTestKit if the resource opens and closes synchronously', () => {
  const lines: string[] = []
  const behavior = Behaviors.withResource(
    { open: () => lines, close: (file) => file.push('closed') },
    (file) => Behaviors.receive<string>((line) => (file.push(line), Behaviors.stopped)),
  )
  BehaviorTestKit.create(behavior).run('one')
  expect(lines).toEqual(['one', 'closed'])
})

it('under random faults, withResource closes each resource exactly once, before it opens the next and before the actor terminates', async () => {
  const LIMIT_MS = 100
  const totals = { late: 0, handled: 0 }
  for (let seed = 1; seed <= sized(300, 30); seed++) {
    const kit = ActorTestKit.create({ seed })
    const { random } = kit.system.platform
    /** `Late` is opening beyond the time limit, which nothing waits for. */
    const states: ('Opening' | 'Late' | 'Open' | 'Closing' | 'Ended')[] = []
    const violations: string[] = []
    const check = (holds: boolean, rule: string) => void (holds || violations.push(rule))
    const isFree = () => states.every((state) => state === 'Ended' || state === 'Late')
    const mayFail = () => {
      if (random.below(5) === 0) throw new Error('fault')
    }
    const open = async () => {
      check(isFree(), 'opens after the last close')
      const isLate = random.below(4) === 0
      const id = states.push(isLate ? 'Late' : 'Opening') - 1
      await sleep(kit.system, random.below(90) + (isLate ? LIMIT_MS + 5 : 0))
      states[id] = 'Ended'
      mayFail()
      if (isLate) totals.late++
      states[id] = isLate ? 'Late' : 'Open'
      return id
    }
    const close = async (id: number) => {
      check(states[id] === 'Open' || states[id] === 'Late', 'closes once')
      states[id] = 'Closing'
      await sleep(kit.system, random.below(90))
      states[id] = 'Ended'
      mayFail()
    }
    let next = 0
    const holder = Behaviors.withResource({ open, close }, (id) => {
      mayFail()
      return Behaviors.receive<number>((message) => {
        check(states[id] === 'Open' && message === next++, 'handles in order, while open')
        mayFail()
        return Behaviors.same
      })
    })
    let hasEnded = false
    const parent = Behaviors.setup<number | 'Stop' | 'Ended'>((context) => {
      const child = context.spawn(supervised(holder), 'holder', { handlerTimeoutMs: LIMIT_MS })
      context.watchWith(child, 'Ended')
      return Behaviors.receive((message) => {
        if (message === 'Stop') context.stop(child)
        else if (message === 'Ended') hasEnded = isFree()
        else child.tell(message)
        return Behaviors.same
      })
    })
    const ref = kit.spawn(parent)
    for (let message = 0; message < 20; message++) {
      ref.tell(message)
      await kit.clock.advance(random.below(100))
    }
    ref.tell('Stop')
    await kit.clock.advance('1s')
    totals.handled += next
    check(hasEnded, 'ends after the last close')
    check(
      states.every((state) => state === 'Ended'),
      'leaks nothing',
    )
    expect(violations, `seed ${seed}`).toEqual([])
  }
  expect(Math.min(totals.late, totals.handled)).toBeGreaterThan(10)
})
