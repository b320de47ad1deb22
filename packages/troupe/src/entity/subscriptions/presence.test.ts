import assert from 'node:assert/strict'
import { it } from 'vitest'
import { forSeeds } from '../../record/machines.test-support.ts'
import { Presence } from './presence.ts'

it("Presence lists each user once, with the details from the user's oldest open subscription", () => {
  forSeeds(50, (dice) => {
    const presence = new Presence()
    const open: { readonly id: string; readonly step: number }[] = []
    for (let step = 0; step < 200; step++) {
      const { version, users } = presence
      const added = { id: dice.pick(['b', 'a', '__proto__', 'é']), step }
      const [removed] = dice.oneIn(2) ? open.splice(dice.below(open.length + 1), 1) : []
      if (removed !== undefined) presence.remove(removed, removed)
      else if (dice.oneIn(3)) presence.remove(added, added)
      else presence.add(open[open.push(added) - 1] as object, added)
      const ids = [...new Set(open.map(({ id }) => id))].sort()
      const expected = ids.map((id) => open.find((each) => each.id === id))
      assert.deepEqual(presence.users, expected)
      assert.equal(presence.version === version, JSON.stringify(users) === JSON.stringify(expected))
      assert.ok(Object.isFrozen(presence.users))
    }
  })
})
