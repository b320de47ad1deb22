import { describe, expect, it } from 'vitest'
import type { Claim, StoredHomes } from './stored-homes.ts'
import { CoordinatorElection, type ElectionEffect } from './coordinator-election.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const c = { address: 'c:1', uid: 'C' }
const NOW = 5_000

/** What a majority has stored, and nodes that read and write it one step at a time. */
class World {
  readonly claims = new Map<string, Claim>()
  readonly members = new Set(['A', 'B', 'C'])
  readonly #nodes = new Map<
    string,
    { readonly succession: CoordinatorElection; todo: ElectionEffect[] }
  >()

  constructor(...nodes: readonly (typeof a)[]) {
    for (const node of nodes) {
      const succession = new CoordinatorElection(node, ({ uid }) => this.members.has(uid))
      this.#nodes.set(node.uid, { succession, todo: [] })
    }
  }

  at({ uid }: typeof a): CoordinatorElection {
    const node = this.#nodes.get(uid)
    if (node === undefined) throw new Error(`${uid} is not in this world`)
    return node.succession
  }

  do({ uid }: typeof a, effects: readonly ElectionEffect[]): void {
    this.#nodes.get(uid)?.todo.push(...effects)
  }

  get #stored(): StoredHomes {
    const claims = [...this.claims.values()]
    return { term: Math.max(0, ...claims.map(({ term }) => term)), claims, homes: new Map() }
  }

  /** Does the next thing that `node` wants done; a write and the read after it are two. False: there is none. */
  step({ uid }: typeof a): boolean {
    const node = this.#nodes.get(uid)
    const effect = node?.todo.shift()
    if (node === undefined || effect === undefined) return false
    const { succession, todo } = node
    if (effect.type === 'Load') todo.push(...succession.onStateLoaded(this.#stored, NOW))
    if (effect.type === 'Withdraw') {
      this.claims.delete(uid)
      todo.push(...succession.onClaimWithdrawn(true))
    }
    if (effect.type === 'Claim') {
      const { claim, outdated } = effect
      for (const each of outdated) this.claims.delete(each.node.uid)
      this.claims.set(uid, claim)
      this.#reads.set(uid, claim.term)
      todo.push({ type: 'Redirect' })
    }
    const term = this.#reads.get(uid)
    if (effect.type === 'Redirect' && term !== undefined) {
      this.#reads.delete(uid)
      todo.push(...succession.onClaimStored(this.#stored, term))
    }
    return true
  }
  /** Who has written a claim and has yet to read what became of it. */
  readonly #reads = new Map<string, number>()

  get coordinating(): readonly string[] {
    return [...this.#nodes].flatMap(([uid, { succession }]) =>
      succession.stage === 'Coordinating' ? [uid] : [],
    )
  }
}

describe('CoordinatorElection', () => {
  it('makes the oldest node the coordinator when there is none', () => {
    const world = new World(a, b)
    world.do(b, world.at(b).onMembersChanged(false))
    world.do(a, world.at(a).onMembersChanged(true))
    while (world.step(a) || world.step(b));

    expect(world.coordinating).toEqual(['A'])
  })

  it('lets the oldest node take over only after the current coordinator is removed from the cluster', () => {
    const world = new World(a, b)
    world.claims.set('C', { node: c, term: 7 })
    world.do(a, world.at(a).onMembersChanged(true))
    while (world.step(a));
    expect(world.coordinating).toEqual([])
    expect(world.at(a).coordinatorClaim).toEqual({ node: c, term: 7 })

    world.members.delete('C')
    world.do(a, world.at(a).onMembersChanged(true))
    while (world.step(a));
    expect(world.coordinating).toEqual(['A'])
    expect(world.at(a).term).toBeGreaterThan(7)
  })

  it('lets the node named by a leaving coordinator take over while that coordinator is still a member', () => {
    const world = new World(b)
    world.claims.set('A', { node: a, term: 7 })
    world.do(b, world.at(b).onTakeOver(a, 7))
    while (world.step(b));

    expect(world.coordinating).toEqual(['B'])
  })

  it.each([
    ['two', [a, b], 12],
    ['three', [a, b, c], 9],
  ])(
    'never has two coordinators, and ends with one, when %s nodes claim the role concurrently (all orders of the first steps)',
    (_, nodes, steps) => {
      for (let order = 0; order < nodes.length ** steps; order++) {
        const world = new World(...nodes)
        const gone = { address: 'd:1', uid: 'D' }
        world.claims.set('D', { node: gone, term: 7 })
        for (const node of nodes) {
          const isNamed = node === b
          const succession = world.at(node)
          world.do(
            node,
            isNamed ? succession.onTakeOver(gone, 7) : succession.onMembersChanged(true),
          )
        }
        // Each digit says whose step is next.
        for (let left = order, step = 0; step < steps; step++) {
          world.step(nodes[left % nodes.length] ?? a)
          left = Math.floor(left / nodes.length)
          if (world.coordinating.length > 1) expect.fail(`two coordinate in order ${order}`)
        }
        while (nodes.some((node) => world.step(node)));
        if (world.coordinating.length !== 1)
          expect.fail(`${world.coordinating.length} in order ${order}`)
      }
    },
  )

  it('makes a coordinator that learns of a later term step down, withdraw its claim and record the new coordinator', () => {
    const world = new World(a, b)
    world.do(a, world.at(a).onMembersChanged(true))
    while (world.step(a));
    const { term } = world.at(a)
    world.claims.set('B', { node: b, term: term + 5 })
    world.do(a, world.at(a).onHigherTerm(term + 5))
    while (world.step(a));

    expect(world.at(a).stage).toBe('Idle')
    expect(world.at(a).coordinatorClaim).toEqual({ node: b, term: term + 5 })
    expect([...world.claims.keys()]).toEqual(['B'])
  })
})
