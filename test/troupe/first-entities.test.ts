import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

it('the first entities of six types are spread evenly over three nodes', async () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const typeOf = (name: string) =>
    entity(name, { state: 0, methods: { add: (self) => ++self.state } })
  const entities = Object.fromEntries(names.map((name) => [name, typeOf(name)]))
  await using t = await testApp(defineApp({ name: 'shop', entities }))

  const owners: unknown[] = []
  for (const name of names) {
    await t.client[name]!('main').add()
    owners.push((await t.inspect(name, 'main')).node)
  }

  expect(t.nodes.map(({ name }) => owners.filter((owner) => owner === name).length)).toEqual([
    2, 2, 2,
  ])
})
