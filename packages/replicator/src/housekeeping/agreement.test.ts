import { expect, it } from 'vitest'
import { Agreement, type StepReply } from './agreement.ts'

const others = ['b', 'c']

function agreement(pace: 'AtOnce' | 'AtNextTick' = 'AtNextTick'): Agreement<string> {
  let rounds = 0
  return new Agreement(['Ask', 'Retire', 'Release'], () => ++rounds, pace)
}

/** The steps of one tick, in which all members give the same reply. */
function tick(steps: Agreement<string>, names: readonly string[], reply: Partial<StepReply> = {}) {
  const sent: string[] = []
  steps.tick(others, names)
  for (let step = steps.nextRequest(); step !== undefined; step = steps.nextRequest()) {
    sent.push([step.step, ...step.names].join(' '))
    for (const node of others)
      steps.replyReceived(node, { round: step.round, refused: [], leftOver: [], ...reply })
  }
  return sent
}

it("Agreement advances each key's cleanup by one step per tick, and starts the cleanup of new keys while others are in progress", () => {
  const steps = agreement()

  expect([['x'], ['x', 'y'], ['y'], [], []].map((names) => tick(steps, names))).toEqual([
    ['Ask x'],
    ['Retire x', 'Ask y'],
    ['Release x', 'Retire y'],
    ['Release y'],
    [],
  ])
})

it('Agreement omits a key from the later cleanup steps once a member has refused it', () => {
  expect(tick(agreement('AtOnce'), ['x', 'y'], { refused: ['y'] })).toEqual([
    'Ask x y',
    'Retire x',
    'Release x',
  ])
})

it('Agreement sends 20,000 key names in one tick, split into messages of bounded size', () => {
  const names = Array.from({ length: 20_000 }, (_, i) => `session-${i}`)
  const sent = tick(agreement(), names)

  expect(sent.flatMap((line) => line.split(' ').slice(1))).toEqual(names)
  expect(Math.max(...sent.map(({ length }) => length))).toBeLessThan(60_000)
})

it('Agreement repeats the first cleanup step when a member does not reply, and ignores replies to an earlier round', () => {
  const steps = agreement()
  steps.tick(others, ['x'])
  const round = steps.nextRequest()?.round ?? 0
  steps.replyReceived('b', { round, refused: [], leftOver: [] })

  expect([tick(steps, ['x'], { round }), tick(steps, ['x'])]).toEqual([['Ask x'], ['Ask x']])
})

it("Agreement resumes a key's cleanup that a previous leader left unfinished, even if the new leader has no keys to clean up", () => {
  const steps = agreement()

  expect([tick(steps, [], { leftOver: ['old'] }), tick(steps, [])]).toEqual([['Ask'], ['Ask old']])
})
