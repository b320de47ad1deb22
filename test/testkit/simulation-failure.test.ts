import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { type ActorRef, Behaviors } from '@troupe/actor'
import {
  faults,
  readReplay,
  runSimulation,
  type SimulationBody,
  writeReplay,
} from '@troupe/testkit/simulation'
import { shrink } from '@troupe/testkit/spi'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { simulationFailure } from '../../packages/testkit/src/simulation/simulation.ts'

type Add = { readonly type: 'Add'; readonly by: bigint; readonly replyTo: ActorRef<'Added'> }

const NAME = 'nobody is ever "wrong"'

describe('failure handling of a simulation', () => {
  it('reports the seed, the error and the command that replays the run', async () => {
    const failed = await runSimulation(
      17,
      { nodes: 1 },
      () => Promise.reject(new Error('somebody was')),
      true,
    )

    const { message } = simulationFailure(NAME, failed)

    expect(message).toContain('seed 17 fails: somebody was')
    expect(message).toContain(
      'replay: TROUPE_SEED=17 TROUPE_TRACE=1 npx vitest run "test/testkit/simulation-failure.test.ts" -t "nobody is ever .wrong."',
    )
    expect(message).toContain(failed.traceHash)
  })

  it('stops the background work of a failed run', async () => {
    let rounds = 0
    const { error } = await runSimulation(17, { nodes: 1 }, async ({ clock }) => {
      const restless = async (): Promise<never> => {
        for (;;) {
          rounds++
          await clock.advance('1s')
        }
      }
      void restless()
      await clock.advance('5s')
      throw new Error('as planned')
    })
    await new Promise((resolve) => setTimeout(resolve, 50))

    expect(error).toMatchObject({ message: 'as planned' })
    expect(rounds).toBeLessThan(8)
  })

  it("reports the preceding faults and each node's view of the members", async () => {
    const failed = await runSimulation(
      17,
      { nodes: 2 },
      async ({ nodes: [a], network, clock }) => {
        network.cutOneWay('a', 'b')
        a.crash()
        await clock.advance('1s')
        throw new Error('enough')
      },
      true,
    )

    const { message } = simulationFailure(NAME, failed)

    expect(message).toMatch(/cut a → b\n.*crash a\n/)
    expect(message).toContain('b sees a:2551 Up, b:2551 Up')
  })

  it("reports the messages that application actors received, and tracing them does not change the run's trace hash", async () => {
    const story: SimulationBody = async ({ nodes: [a, b], clock }) => {
      const counter = Behaviors.receive<Add>(({ replyTo }) => {
        replyTo.tell('Added')
        return Behaviors.same
      })
      const remote = b.refFor(a, b.system.systemActorOf(counter, 'counter'))
      await remote.ask<'Added'>((replyTo) => ({ type: 'Add', by: 3n, replyTo }), {
        timeoutMs: 1_000,
      })
      await clock.advance('1s')
      throw new Error('enough')
    }
    const failed = await runSimulation(17, { nodes: 2 }, story, true)
    const { traceHash } = await runSimulation(17, { nodes: 2 }, story)

    const { message } = simulationFailure(NAME, failed)

    expect(message).toMatch(
      /│ ● .* b counter ← Add by=3n replyTo=ActorRef\(troupe:\/\/a:2551\/.*\)\n/,
    )
    expect(message.match(/ ← /g)).toHaveLength(1)
    expect(failed.traceHash).toBe(traceHash)
  })

  it('still reports a fault that was followed by 100 messages, and shows only 20 of those messages', async () => {
    const failed = await runSimulation(
      17,
      { nodes: 2 },
      async ({ nodes: [a], network, clock }) => {
        const counter = a.system.systemActorOf(Behaviors.ignore, 'counter')
        network.cutOneWay('a', 'b')
        for (let n = 0; n < 100; n++) counter.tell({ n })
        await clock.settle()
        throw new Error('enough')
      },
      true,
    )

    const { message } = simulationFailure(NAME, failed)

    expect(message).toContain('cut a → b')
    expect(message.match(/ ← /g)).toHaveLength(20)
  })

  it('keeps the error thrown by the test body as the cause', async () => {
    const cause = new Error('somebody was')
    const failed = await runSimulation(1, { nodes: 1 }, () => Promise.reject(cause))

    expect(simulationFailure(NAME, failed).cause).toBe(cause)
  })

  it('reports NOT DETERMINISTIC if a second run with the same seed takes different steps', async () => {
    let isSecond = false
    const body = async ({ clock }: { readonly clock: { advance(by: number): Promise<void> } }) => {
      await clock.advance(isSecond ? 5_000 : 1_000)
      isSecond = true
      throw new Error('somebody was')
    }
    const first = await runSimulation(1, { nodes: 2 }, body)
    const second = await runSimulation(1, { nodes: 2 }, body)

    expect(simulationFailure(NAME, second, first).message).toContain('NOT DETERMINISTIC')
  })

  it('fails with NEVER_SETTLES if the test body never finishes', async () => {
    const stuck = await runSimulation(
      1,
      { nodes: 1, virtualTimeMax: '10s' },
      () => new Promise(() => {}),
    )

    expect(stuck.error).toMatchObject({ code: 'NEVER_SETTLES' })
  })

  it(
    'fails with NEVER_SETTLES if a zero-delay timer keeps restarting',
    { tags: 'long' },
    async () => {
      const busy = await runSimulation(1, { nodes: 1 }, async ({ nodes: [a] }) => {
        const again = {
          deadlineMs: 0,
          previous: null,
          next: null,
          slot: -1,
          fire: () => a.system.platform.timers.start(again, 0),
        }
        again.fire()
        await new Promise(() => {})
      })

      expect(busy.error).toMatchObject({ code: 'NEVER_SETTLES' })
    },
  )

  it('does not fail a run in which five nodes each read the clock 100,000 times at the same instant', async () => {
    const { error } = await runSimulation(1, { nodes: 5 }, async ({ clock, nodes }) => {
      for (const { system } of nodes) {
        for (let i = 0; i < 100_000; i++) system.platform.clock.monotonicMs()
      }
      await clock.advance('1s')
    })

    expect(error).toBeUndefined()
  })

  it(
    'fails with NEVER_SETTLES if the test calls settle() endlessly without advancing time',
    { tags: 'long' },
    async () => {
      const { error } = await runSimulation(1, { nodes: 1 }, async ({ clock }) => {
        for (;;) await clock.settle()
      })

      expect(error).toMatchObject({ code: 'NEVER_SETTLES' })
    },
  )
})

describe('the scenario of a failed simulation', () => {
  let folder = ''
  beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), 'troupe-replay-'))))
  afterEach(() => rmSync(folder, { recursive: true, force: true }))

  /** Planted: fails when a way was cut while an odd operation took place. */
  const body: SimulationBody = async (world) => {
    const { nodes, network, clock, random, workload } = world
    const plan = faults.plan(random('faults'), { nodes, count: 30, duration: '20s' })
    const operations = workload(
      'operations',
      Array.from({ length: 50 }, (_, i) => i),
    )
    let wasCut = false
    const work = operations.map(async (operation) => {
      await clock.advance(operation * 400)
      if (operation % 2 === 1 && network.isCut('a', 'b')) wasCut = true
    })
    await Promise.all([faults.play(world, plan), ...work])
    if (wasCut) throw new Error('an odd operation met a cut')
  }

  it(
    'is shrunk to the one fault and one operation that cause the failure, and replays identically from its file',
    { tags: 'long' },
    async () => {
      const options = { nodes: 3 }
      let seed = 1
      let failed = await runSimulation(seed, options, body)
      while (failed.error === undefined) failed = await runSimulation(++seed, options, body)

      const { story, runs } = await shrink(
        failed.story,
        async (each) => (await runSimulation(seed, options, body, false, each)).error !== undefined,
        60,
      )
      const again = await runSimulation(seed, options, body, false, story)
      const file = writeReplay({ simulation: NAME, seed, failure: 'a cut', story }, folder)
      const kept = readReplay(file)
      const replayed = await runSimulation(kept.seed, options, body, true, kept.story)

      expect(failed.story.plans[0]?.faults.length).toBeGreaterThan(5)
      expect(story.plans[0]?.faults).toHaveLength(1)
      expect(story.workloads['operations']).toHaveLength(1)
      expect(runs).toBeLessThanOrEqual(60)
      expect(replayed).toMatchObject({
        error: { message: 'an odd operation met a cut' },
        traceHash: again.traceHash,
      })
      const { message } = simulationFailure(NAME, replayed, replayed, {
        shrunk: { story, runs, isMinimal: true },
        file,
      })
      expect(message).toContain('it still fails with 1 fault and 1 operation')
      expect(message).toMatch(/^ {2}operations: \d+$/m)
      expect(message).toContain(
        `TROUPE_REPLAY=${JSON.stringify(file)} TROUPE_TRACE=1 npx vitest run`,
      )
    },
  )

  it.each([
    ['not json', 'cannot be read as JSON'],
    ['{"version":1}', 'is not a simulation replay file'],
    [
      '{"version":1,"simulation":"x","seed":1,"failure":"","story":{"plans":[{"durationMs":1,"faults":[{"type":"Flood","atMs":0}]}],"workloads":{}}}',
      'is not a simulation replay file',
    ],
  ])('is not loaded from an invalid replay file: %j', (content, sentence) => {
    const file = join(folder, 'bad.json')
    writeFileSync(file, content)

    expect(() => readReplay(file)).toThrow(sentence)
  })
})

describe('npm run simulate', () => {
  const script = fileURLToPath(new URL('../../scripts/simulate.mjs', import.meta.url))

  it.each([
    [['--sed', '17'], "Unknown option '--sed'"],
    [['--seed', '0'], '--seed needs a whole number >= 1, not "0"'],
    [['--seeds', 'many'], '--seeds needs a whole number >= 1, not "many"'],
    [['--replay', 'nowhere.json'], 'there is no file "nowhere.json"'],
    [['17'], "Unexpected argument '17'"],
  ])(
    'rejects the arguments %j with a one-line error and exit code 2',
    { tags: 'long' },
    (args, sentence) => {
      const { status, stderr } = spawnSync(process.execPath, [script, ...args], {
        encoding: 'utf8',
      })

      expect(status).toBe(2)
      expect(stderr.trim()).toBe(`${sentence}; npm run simulate -- --help lists the options.`)
    },
  )
})
