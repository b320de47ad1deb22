import { runInNewContext } from 'node:vm'
import { MVRegister, ORSet } from '@troupe/crdt'
import {
  Derive,
  type DistributedData,
  GCounterKey,
  GSetKey,
  IVarKey,
  LWWMapKey,
  LWWRegisterKey,
  MVRegisterKey,
  ORMapKey,
  ORMultiMapKey,
  ORSetKey,
  BoundedCounterKey,
  readLocal,
  Replicate,
  type GetReply,
  type LWWMap,
  type ReadonlyLWWMap,
} from '@troupe/replicator'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

interface User {
  city: string
  roles: string[]
}
const ann = (): User => ({ city: 'Rome', roles: ['admin'] })
const Users = LWWMapKey.create<string, User>('users')
const Owner = LWWRegisterKey.create<User>('owner')
const Guests = ORSetKey.create<User>('guests')
const Visitors = GSetKey.create<User>('visitors')
const Winner = IVarKey.create<User>('winner')
const Drafts = MVRegisterKey.create<User>('drafts')
const Teams = ORMultiMapKey.create<string, User>('teams')
const Rooms = ORMapKey.create<string, ORSet<User>>('rooms', ORSet)
const Desks = ORMapKey.create<string, MVRegister<User>>('desks', MVRegister)
const IGNORED = { code: 'IGNORED_CHANGE' }

async function writeAnnEverywhere(data: DistributedData): Promise<void> {
  await data.update(Users, (users) => users.put('ann', ann()))
  await data.update(Owner, (owner) => owner.set(ann()))
  await data.update(Guests, (guests) => guests.add(ann()))
  await data.update(Visitors, (visitors) => visitors.add(ann()))
  await data.update(Winner, (winner) => winner.set(ann()))
  await data.update(Drafts, (drafts) => drafts.set(ann()))
  await data.update(Teams, (teams) => teams.addBinding('red', ann()))
  await data.update(Rooms, (rooms) => rooms.update('lobby', (room) => room.add(ann())))
  await data.update(Desks, (desks) => desks.update('first', (desk) => desk.set(ann())))
}

function expectFrozenAnn(user: unknown): void {
  expect(user).toEqual(ann())
  expect(() => (user as User).roles.push('owner')).toThrow(TypeError)
}

describe('an object that a reader gets', () => {
  it('is frozen in every type, on the node that wrote it and on the others', async () => {
    await using cluster = await replicatedCluster({ nodes: 2 })
    await writeAnnEverywhere(dataOf(cluster.nodes[0]))
    await cluster.clock.advance('100ms')

    for (const data of cluster.nodes.map(dataOf)) {
      const users = data.read(Users)!
      for (const user of [
        users.get('ann'),
        ...users.values(),
        users.toJSON()['ann'],
        data.read(Owner)!.value,
        ...data.read(Guests)!.values(),
        ...data.read(Visitors)!.toJSON(),
        data.read(Winner)!.value,
        ...data.read(Drafts)!.values,
        ...data.read(Teams)!.get('red')!.values(),
        ...data.read(Rooms)!.get('lobby')!.values(),
        ...data.read(Desks)!.get('first')!.values,
      ])
        expectFrozenAnn(user)
    }
  })

  it("is frozen in a notification and in the replicator actor's reply", async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const [node] = cluster.nodes
    const data = dataOf(node)
    const seen: unknown[] = []
    data.subscribe(Guests, ({ changed }) => void seen.push(...changed.added))
    await writeAnnEverywhere(data)
    const probe = node.createProbe<GetReply<LWWMap<string, User>, ReadonlyLWWMap<string, User>>>()
    data.replicator.tell(Replicate.get(Users, readLocal, probe.ref))
    const [reply] = await probe.receiveMessages(1)
    if (reply?.type === 'GetSuccess') seen.push(reply.value.get('ann'))

    expect(seen).toHaveLength(2)
    for (const user of seen) expectFrozenAnn(user)
  })

  it("is frozen in a derived value, which freezes neither the app's objects nor a callback's copies", async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    const constant = ann()
    const mapped = Derive.map(Guests, () => constant)
    const filtered = Derive.filter(Guests, () => true)
    const folded = Derive.fold(Guests, {
      initial: [] as User[],
      add: (all, user) => [...all, user],
    })
    await data.update(Guests, (guests) => {
      data.read(filtered)
      for (const guest of guests.toJSON()) guest.city = guest.city.trim()
    })

    expectFrozenAnn(data.read(mapped)!.toJSON()[0])
    expectFrozenAnn(data.read(filtered)!.toJSON()[0])
    expectFrozenAnn(data.read(folded)!.value![0])
    expect(constant).not.toSatisfy(Object.isFrozen)
  })

  it('has its own copy of any bytes', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    const Photo = LWWRegisterKey.create<{ bytes: Uint8Array }>('photo')
    await data.update(Photo, (photo) => photo.set({ bytes: Uint8Array.of(1) }))
    data.read(Photo)!.value!.bytes.fill(9)

    expect(data.read(Photo)!.value).toEqual({ bytes: Uint8Array.of(1) })
  })

  it("is not the writer's own instance of a subclass", async () => {
    class Limits extends Map<string, number> {}
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    const Config = LWWRegisterKey.create<Map<string, number>>('config')
    const limits = new Limits([['day', 1]])
    await data.update(Config, (config) => config.set(limits))
    const read = data.read(Config)!.value
    limits.set('day', 2)

    expect(read).toStrictEqual(new Map([['day', 1]]))
  })
})

describe('an object that an update callback reads', () => {
  it('can be changed and written back, also by code in sloppy mode', async () => {
    await using cluster = await replicatedCluster({ nodes: 2 })
    const [data, other] = cluster.nodes.map(dataOf) as [DistributedData, DistributedData]
    // oxlint-disable-next-line typescript/no-implied-eval
    const moveSloppily = new Function('user', 'user.city = "Oslo"') as (user: unknown) => void
    await writeAnnEverywhere(data)
    const before = data.read(Users)!.get('ann')
    await data.update(Users, (users) => {
      moveSloppily(users.get('ann'))
      users.put('ann', users.get('ann')!)
    })
    await data.update(Guests, (guests) => {
      for (const guest of guests.toJSON()) {
        guests.remove(guest)
        moveSloppily(guest)
        guests.add(guest)
      }
    })
    await cluster.clock.advance('100ms')

    const moved = { ...ann(), city: 'Oslo' }
    expect([other.read(Users)!.get('ann'), ...other.read(Guests)!.values()]).toEqual([moved, moved])
    expect(before).toEqual(ann())
  })

  it('may be changed if its entry is then replaced or removed, or if it is written elsewhere', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    const afterMove = (write: (users: LWWMap<string, User>, user: User) => void) =>
      data.update(Users, (users) => {
        const user = users.get('ann')!
        user.city += '!'
        write(users, user)
      })
    await afterMove((users, user) => users.put('bob', user))
    await afterMove((users, user) => users.put('ann', { ...user }))
    await afterMove((users) => users.remove('ann'))

    expect(data.read(Users)!.toJSON()).toEqual({ bob: { ...ann(), city: 'Rome!' } })
  })

  it('makes the update reject in every type if it is changed and not written back', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    const digest = data.digest()
    const promote = (user: User | undefined) => void user!.roles.push('owner')
    const updates = await Promise.allSettled([
      data.update(Users, (users) => promote(users.get('ann'))),
      data.update(Owner, (owner) => promote(owner.value)),
      data.update(Guests, (guests) => promote(guests.toJSON()[0])),
      data.update(Visitors, (visitors) => promote(visitors.toJSON()[0])),
      data.update(Winner, (winner) => promote(winner.value)),
      data.update(Drafts, (drafts) => promote(drafts.values[0])),
      data.update(Teams, (teams) => promote(teams.toJSON()['red']![0])),
      data.update(Rooms, (rooms) => rooms.update('lobby', (room) => promote(room.toJSON()[0]))),
    ])

    expect(updates).toMatchObject(updates.map(() => ({ reason: IGNORED })))
    expect(data.digest()).toBe(digest)
    expectFrozenAnn(data.read(Users)!.get('ann'))
  })

  const mixed = () => ({
    at: new Date(0),
    bytes: Uint8Array.of(1),
    limits: new Map([['day', { count: NaN }]]),
    tags: new Set(['new']),
    note: undefined as string | undefined,
  })
  it.each<[string, (value: ReturnType<typeof mixed>) => unknown]>([
    ['a Date', ({ at }) => at.setTime(1)],
    ['bytes', ({ bytes }) => bytes.fill(2)],
    ['a Map', ({ limits }) => limits.getOrInsert('week', { count: 7 })],
    ['a value of a Map', ({ limits }) => (limits.get('day')!.count = 1)],
    ['a Set', ({ tags }) => tags.add('old')],
    ['an undefined property', (value) => (value.note = 'late')],
    ['a new property', (value) => Object.assign(value, { extra: 1 })],
  ])('makes the update reject only after a change, here to %s', async (_, change) => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    const Mixed = LWWRegisterKey.create<ReturnType<typeof mixed>>('mixed')
    await data.update(Mixed, (register) => register.set(mixed()))
    await data.update(Mixed, (register) => void register.value)

    const update = data.update(Mixed, (register) => void change(register.value!))
    await expect(update).rejects.toMatchObject(IGNORED)
    expect(data.read(Mixed)!.value).toEqual(mixed())
  })
})

describe('an object that an update callback writes', () => {
  it('makes the update reject in every type if it is changed afterwards', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    function promoteAfter(write: (user: User) => unknown): void {
      const user = ann()
      write(user)
      user.roles.push('owner')
    }
    const updates = await Promise.allSettled([
      data.update(Users, (users) => promoteAfter((user) => users.put('ann', user))),
      data.update(Owner, (owner) => promoteAfter((user) => owner.set(user))),
      data.update(Guests, (guests) => promoteAfter((user) => guests.add(user))),
      data.update(Visitors, (visitors) => promoteAfter((user) => visitors.add(user))),
      data.update(Winner, (winner) => promoteAfter((user) => winner.set(user))),
      data.update(Drafts, (drafts) => promoteAfter((user) => drafts.set(user))),
      data.update(Teams, (teams) => promoteAfter((user) => teams.addBinding('red', user))),
    ])

    expect(updates).toMatchObject(updates.map(() => ({ reason: IGNORED })))
  })

  it('may be changed if it or an object in it is written again, or its entry is replaced or removed', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    const afterPut = (write: (users: LWWMap<string, User>, user: User) => void) =>
      data.update(Users, (users) => {
        const user = ann()
        users.put('ann', user)
        user.roles.push('owner')
        write(users, user)
      })
    await afterPut((users, user) => users.put('bob', user))
    await afterPut((users, { roles }) => users.put('bob', { city: 'Oslo', roles }))
    await afterPut((users, user) => users.put('ann', structuredClone(user)))
    await afterPut((users) => users.remove('ann'))
    const reuse = (set: { add(user: User): void }) => {
      const user = ann()
      for (const city of ['Rome', 'Oslo', 'Rome']) set.add(Object.assign(user, { city }))
    }
    await data.update(Guests, reuse)
    await data.update(Visitors, reuse)

    expect([data.read(Guests)?.size, data.read(Visitors)?.size]).toEqual([2, 2])
  })

  it('is not taken for changed if its copy has another prototype', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    const Config = LWWRegisterKey.create<unknown>('config')
    const foreign: unknown = runInNewContext('({ days: [{ limit: 1 }] })')
    const others = [Object.assign(Object.create(null), { a: undefined }), Buffer.of(1), { a: NaN }]

    for (const value of [foreign, ...others, { at: new Date(0), tags: new Set([-0]) }])
      await expect(data.update(Config, (config) => config.set(value))).resolves.toBeDefined()
  })

  it('replaces the element of a set that was read, changed, and only then removed', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    await data.update(Guests, (guests) => {
      for (const guest of guests.toJSON()) {
        guest.city = 'Oslo'
        guests.remove(guest)
        guests.add(guest)
      }
    })

    expect(data.read(Guests)!.toJSON()).toEqual([{ ...ann(), city: 'Oslo' }])
  })
})

describe('the result of an update callback that changes nothing', () => {
  const Views = GCounterKey.create('views')
  const Motto = LWWRegisterKey.create<string>('motto')
  const Tags = ORSetKey.create<string>('tags')
  const Stock = BoundedCounterKey.create('stock')

  it('makes the update reject if the key could hold it', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    const updates = await Promise.allSettled([
      data.update(Motto, () => 'hello'),
      data.update(Owner, (owner) => ({ ...owner.value, city: 'Oslo' })),
      data.update(Views, (views) => views.value + 1),
      data.update(Users, (users) => ({ ...users.toJSON(), bob: ann() })),
      data.update(Tags, (tags) => [...tags.values(), 'new']),
      data.update(Tags, () => data.read(Guests)),
    ])

    expect(updates).toMatchObject(updates.map(() => ({ reason: IGNORED })))
  })

  it('is ignored if it comes from a method, a condition or a read', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    await data.update(Tags, (tags) => tags.add('new'))
    await data.update(Motto, (motto) => motto.set('hello'))
    const replies = await Promise.all([
      data.update(Tags, (tags) => tags.has('new') || tags.add('new')),
      data.update(Tags, (tags) => ['old', 'older'].map((tag) => tags.remove(tag))),
      data.update(Tags, (tags) => tags.toJSON()),
      data.update(Tags, (tags) => tags.size),
      data.update(Tags, (tags) => tags),
      data.update(Users, (users) => users.get('ann') ?? users.put('ann', ann())),
      data.update(Users, (users) => users.get('ann')?.roles),
      data.update(Users, (users) => users.toJSON()),
      data.update(Users, (users) => [...users.keys()]),
      data.update(Owner, (owner) => owner.value?.city ?? owner.set(ann())),
      data.update(Motto, (motto) => motto.value ?? motto.set('hello')),
      data.update(Stock, (stock) => stock.decrement(5)),
    ])

    expect(replies).toMatchObject(replies.map(() => ({ type: 'UpdateSuccess' })))
  })

  it('is ignored if it is not of the kind that the key holds', async () => {
    await using cluster = await replicatedCluster({ nodes: 1 })
    const data = dataOf(cluster.nodes[0])
    await writeAnnEverywhere(data)
    await data.update(Motto, (motto) => motto.set('hello'))
    const replies = await Promise.all([
      data.update(Views, () => 'full'),
      data.update(Views, (views) => ({ used: views.value })),
      data.update(Motto, (motto) => motto.value?.length),
      data.update(Users, (users) => new Map(users.entries())),
      data.update(Users, () => new Date(0)),
      data.update(Drafts, (drafts) => drafts.values),
      data.update(Tags, () => ['new'].map(() => undefined)),
    ])

    expect(replies).toMatchObject(replies.map(() => ({ type: 'UpdateSuccess' })))
  })
})
