import { describe, expect, it } from 'vitest'
import { JOIN, three, town } from '../membership/membership-town.test-support.ts'
import { defaultClusterSettings } from '../settings.ts'
import { StallDriver } from './stall-driver.ts'
import { StallGuard } from './stall-guard.ts'

const LIMIT_MS = 5_000
const nobody = { address: '', uid: '' }

describe('StallGuard', () => {
  it('does not fence the node after a process pause within the limit', () => {
    const { a } = three()
    const guard = new StallGuard(a, LIMIT_MS, 0)

    expect(guard.isFenced(1_000)).toBe(false)
    expect(guard.isFenced(6_000)).toBe(false)
    expect(guard.pauseCount).toBe(0)
  })

  it('fences the node after a process pause beyond the limit, until a majority confirms that it is still a member', () => {
    const { town, a, b, c } = three()
    const guard = new StallGuard(a, LIMIT_MS, 0)
    const { gossip } = town.at(a)

    expect(guard.isFenced(5_001)).toBe(true)
    const { round, to } = guard.pendingConfirmations({ gossip })
    expect(to).toEqual([b, c])
    expect(guard.unfenceIfConfirmed(gossip)).toBe(false)
    guard.onConfirmation(b, round)
    expect(guard.unfenceIfConfirmed(gossip)).toBe(true)

    expect(guard.isFenced(5_100)).toBe(false)
    expect(guard.pauseCount).toBe(1)
  })

  it('ignores membership confirmations that come from non-members or were requested before the latest process pause', () => {
    const { town, a, b } = three()
    const { gossip } = town.at(a)
    const guard = new StallGuard(a, LIMIT_MS, 0)
    guard.isFenced(10_000)
    const { round } = guard.pendingConfirmations({ gossip })
    guard.isFenced(20_000)

    guard.onConfirmation(b, round)
    guard.onConfirmation(
      { address: 'x:1', uid: 'uid-x' },
      guard.pendingConfirmations({ gossip }).round,
    )

    expect(guard.unfenceIfConfirmed(gossip)).toBe(false)
    expect(guard.isFenced(20_001)).toBe(true)
  })

  it('unfences a paused node without any membership confirmation once all other members are removed', () => {
    const { town, a, b, c } = three()
    const guard = new StallGuard(a, LIMIT_MS, 0)
    guard.isFenced(10_000)
    for (const node of [b, c]) {
      town.kill(node)
      town.do(a, (machine) => machine.observeReachability(node, false))
      town.do(a, (machine) => machine.down(node.address))
    }
    town.rounds(3)

    expect(guard.unfenceIfConfirmed(town.at(a).gossip)).toBe(true)
  })

  it('ignores a process pause in a single-node cluster, but fences the node after a pause once a second member has joined', () => {
    const { town: world, nodes } = town('a')
    const [a = nobody] = nodes
    const b = world.add('b')
    const guard = new StallGuard(a, LIMIT_MS, 0)
    guard.onMembersChanged(world.at(a).gossip, 1_000)

    expect(guard.isFenced(60_000)).toBe(false)

    world.send(b, a, JOIN)
    world.rounds(4)
    guard.onMembersChanged(world.at(a).gossip, 120_000)

    expect(guard.isFenced(121_000)).toBe(false)
    expect(guard.isFenced(180_000)).toBe(true)
  })
})

it('StallDriver stops replying to membership checks after its own node has finished exiting', () => {
  const { town, a, b } = three()
  const answers: unknown[] = []
  const remoting = {
    post: (_to: unknown, _protocol: unknown, answer: unknown) => answers.push(answer),
  }
  const env = {
    self: b,
    settings: defaultClusterSettings,
    remoting,
    node: { setStallGuard: () => {} },
    membership: town.at(b),
    now: () => 0,
  }
  const driver = new StallDriver(env as never, {} as never)

  driver.onConfirmationRequest(a, 1)
  town.at(b).onExitingDone()
  driver.onConfirmationRequest(a, 2)

  expect(answers).toEqual([{ type: 'StillMemberAck', round: 1, isMember: true }])
})
