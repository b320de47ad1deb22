import { reasonOf } from '@troupe/actor/spi'
import { ActorTestKit, CapturedLogs } from '@troupe/testkit'
import {
  actor,
  type ActorRef,
  Behaviors,
  defineApp,
  entity,
  refOf,
  request,
  UserError,
} from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import { explain } from '../../packages/troupe/src/launcher/explain.ts'

const BOTH = /insert failed.*then a disposal failed: .*rollback failed/s

function insert(error = new Error('insert failed')): never {
  using _transaction = { [Symbol.dispose]: () => fail('rollback failed') }
  throw error
}

function fail(message: string): never {
  throw new Error(message)
}

function thrownBy(run: () => unknown): unknown {
  try {
    return run()
  } catch (error) {
    return error
  }
}

describe('a throw inside `using` whose disposal throws too', () => {
  it('gives reasonOf and the command each error, in order', () => {
    const error = thrownBy(() => {
      using _connection = { [Symbol.dispose]: () => fail('close failed') }
      insert()
    })

    expect(reasonOf(error)).toBe(
      'insert failed; then a disposal failed: rollback failed; then a disposal failed: close failed',
    )
    expect(explain(error)).toMatch(/insert failed.*rollback failed.*close failed/s)
  })

  it.each([new Error('insert failed'), new UserError('FULL', 'insert failed')])(
    "gives a method's caller both errors (%s)",
    async (error) => {
      const order = entity('order', { state: 0, methods: { place: () => insert(error) } })
      await using t = await testApp(defineApp({ name: 'app', entities: { order } }), { nodes: 1 })

      await expect(t.client.order('a').place()).rejects.toThrow(BOTH)
    },
  )

  it("puts both errors into the node's log and the test's report", async () => {
    const logs = new CapturedLogs()
    const Clerk = actor('clerk', () => Behaviors.receive(() => insert()))
    const t = await testApp(defineApp({ name: 'app', actors: [Clerk] }), {
      nodes: 1,
      logger: logs.logger,
    })
    refOf(t.nodes[0], Clerk).tell('go')
    await t.clock.advance('1s')

    expect(logs.withPhrase('actor failed')[0]?.fields['err']).toMatchObject({
      message: expect.stringMatching(BOTH),
      errors: [{ message: 'insert failed' }, { message: 'rollback failed' }],
    })
    expect(t.errors[0]?.message).toMatch(BOTH)
    await expect(t.stop()).rejects.toThrow(BOTH)
  })

  it('gives a logger both errors, also as a cause', async () => {
    await using kit = ActorTestKit.create()
    const cause = thrownBy(insert) as Error
    kit.system.log.error({ err: new Error('outer', { cause }) }, 'as a cause')
    kit.system.log.error({ err: cause }, 'as err')

    expect(kit.logs.matching({ level: 'error' }).map(({ fields }) => fields['err'])).toMatchObject([
      { message: 'outer', cause: { message: expect.stringMatching(BOTH) } },
      { message: expect.stringMatching(BOTH) },
    ])
  })

  it('gives a test both errors of setup', async () => {
    const app = defineApp({ name: 'app', setup: () => insert() })
    await expect(testApp(app, { nodes: 1, logger: new CapturedLogs().logger })).rejects.toThrow(
      BOTH,
    )
  })

  it('keeps both errors in a reply to another node', async () => {
    type Try = { type: 'Try'; replyTo: ActorRef<unknown> }
    const Clerk = actor<Try>(
      'clerk',
      () => Behaviors.handle({ Try: () => ({ error: thrownBy(insert) }) }),
      { singleton: true },
    )
    await using t = await testApp(defineApp({ name: 'app', actors: [Clerk] }), { nodes: 2 })

    expect(await request(refOf(t.nodes[1], Clerk), { type: 'Try' })).toMatchObject({
      error: { message: expect.stringMatching(BOTH) },
    })
  })
})

it('`using` cancels a timer of a method under testApp', async () => {
  const fired = vi.fn()
  const job = entity('job', {
    state: 0,
    methods: {
      run() {
        using _timeout = setTimeout(fired, 10)
        using _interval = setInterval(fired, 10)
        using _immediate = setImmediate(fired)
        setTimeout(fired, 10, 'kept')
      },
    },
  })
  await using t = await testApp(defineApp({ name: 'app', entities: { job } }), { nodes: 1 })
  await t.client.job('a').run()
  await t.clock.advance('1s')

  expect(fired.mock.calls).toEqual([['kept']])
})
