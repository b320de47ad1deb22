import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { launch, replaceAll } from '../../processes/support/replace-all.ts'
import { root } from '../../repo/repository.ts'
import { storeKinds } from '../../simulation/seeds.ts'
import { RELEASE } from './releases.ts'
import { installApp, newStore, bothSides } from './sides.ts'

describe(`the node slots of release ${RELEASE}`, () => {
  const { released, current } = bothSides()

  it.each(storeKinds(['folder', 'PostgreSQL'] as const))(
    'in a %s store keep a flag and a counter through a replacement of all nodes at once, and a rolling rollback',
    async (kind) => {
      const app = readFileSync(join(root, 'test/processes/support/churn-sample.ts'), 'utf8')
      for (const side of [released, current]) installApp(side, app)
      const store = await newStore(kind)
      await replaceAll([released, current, current], store, { seed: 3, kills: true })

      const nodes = [launch(current, store), launch(current, store), launch(current, store)]
      await Promise.all(nodes.map(({ url }) => url))
      for (let i = 0; i < 3; i++) {
        const node = launch(released, store)
        nodes.push(node)
        expect(await node.get()).toBe('round-2 9')
        await nodes.shift()!.stop()
      }
      for (const node of nodes) await node.stop()
      const last = launch(released, store)
      expect(await last.get()).toBe('round-2 9')
      await last.stop()
    },
    400_000,
  )
})
