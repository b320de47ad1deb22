import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { CELLS, expectedOf, failingActors, KINDS } from './failing-actors.ts'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

describe.each(KINDS)('the failure handling of a %s actor', (kind) => {
  const cells = CELLS.filter((cell) => cell.kind === kind)

  async function check(caller: 0 | 1) {
    const { app, run } = failingActors(cells)
    await using t = await testApp(app, { nodes: 2, roles: { host: ['a'] }, strict: false, logger })
    const results = await t.run(
      Promise.all(cells.map((cell) => run(t.nodes[caller], cell, 10_000))),
    )
    expect(Object.fromEntries(cells.map(({ name }, i) => [name, results[i]]))).toEqual(
      Object.fromEntries(cells.map((cell) => [cell.name, expectedOf(cell)])),
    )
  }

  it('gives the expected outcome for each kind of failure and supervisor when the caller is on another node', () =>
    check(1))

  it(
    'gives the expected outcome for each kind of failure and supervisor when the caller is on the same node',
    { tags: 'long' },
    () => check(0),
  )
})
