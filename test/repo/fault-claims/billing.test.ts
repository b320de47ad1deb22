/** Runs the billing recipe of docs/recipes/replicated-recipes.md through faults. */
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import { manualApp, type Untyped } from './manual-app.ts'

const { app, scope } = await manualApp('recipes/replicated-recipes.md', 'const Uses')

it.each([0, 1, 2])(
  'the billing recipe bills each use once if node %i counts and bills until it is evicted',
  async (index) => {
    const t = await testApp(app, { strict: false })
    onTestFinished(() => t.stop())
    const [cutOff, other] = [t.nodes[index]!, t.nodes[(index + 1) % 3]!]
    const count = (node: typeof cutOff, uses: number) =>
      Array.from({ length: uses }, () => scope.countUse(node.data, 'ann'))
    const bill = (node: typeof cutOff) => t.run<number>(scope.bill(node.data, t.client, 'ann'))
    await t.run(Promise.all([...count(cutOff, 20), ...count(other, 20)]))
    await t.clock.advance('1s')
    const billed = [await bill(cutOff)]

    t.network.partition([cutOff])
    await t.run(Promise.all([...count(cutOff, 35), ...count(other, 25)]))
    const [outdated, seenByOther] = [cutOff, other].map(
      ({ data }) => data.read<{ value: number }>(scope.Uses('ann'))?.value,
    )
    await t.clock.until(() => other.data.replicaCount === 2, '2m')
    t.network.heal()
    await t.clock.advance('1m')
    // The totals that the two sides had read arrive late.
    for (const total of [outdated, seenByOther])
      billed.push(await (t.client as Untyped).account('ann').bill(total))
    billed.push(await bill(other))
    await t.restart()
    billed.push(await bill(other))

    expect(billed).toEqual([40, 35, 0, 25, 0])
  },
)
