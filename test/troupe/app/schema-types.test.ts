import type { StandardSchema } from '@troupe/cluster'
import { type Client, defineApp, entity, type Entity, type Self } from 'troupe'
import { type Inspection, testApp } from 'troupe/test'
import { expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'

const account = entity('account', {
  state: { cents: 0, at: new Date(0) },
  access: {
    deposit: (_self, cents) => (expectTypeOf(cents).toEqualTypeOf<number>(), cents < 100),
    has: (_self, cents) => (expectTypeOf(cents).toEqualTypeOf<number>(), true),
    plain: () => true,
  },
  methods: {
    deposit(self, cents, note) {
      expectTypeOf(cents).toEqualTypeOf<number>()
      expectTypeOf(note).toEqualTypeOf<string | undefined>()
      return (self.state.cents += cents)
    },
    date: (self, at) => (self.state.at = at).getTime(),
    list: (_self, name, count) => name.repeat(count),
    sum: (_self, ...all) => (expectTypeOf(all).toEqualTypeOf<number[]>(), all.length),
    loose: (_self, value, extra) => (
      expectTypeOf(value).toBeAny(),
      expectTypeOf(extra).toBeNever(),
      0
    ),
    plain: (_self, value) => (expectTypeOf(value).toBeNever(), 0),
    audit: (self, id) => self.call(auditor, id).count(id.length),
  },
  queries: { has: (self, cents) => self.state.cents >= cents },
  schemas: {
    deposit: [z.int(), z.string().optional()],
    date: [z.string().transform((text) => new Date(text))],
    list: z.tuple([z.string(), z.number()]),
    sum: z.array(z.number()),
    loose: [z.unknown()],
    audit: [z.string()],
    has: [z.coerce.number()],
  },
})

const auditor = entity('auditor', {
  state: 0,
  schemas: { count: [z.number()], pay: [z.string().transform(Number)] },
  methods: {
    count: (self, n) => (self.state += n),
    pay: (self, cents) => self.call(account, 'a').deposit(cents, undefined),
  },
})

it('unannotated method parameters get the output types of their schemas, and callers may pass the input types', async () => {
  type Account = ReturnType<Client<{ account: typeof account }>['account']>
  expectTypeOf<Parameters<Account['deposit']>>().toEqualTypeOf<[number, string | undefined]>()
  expectTypeOf<Parameters<Account['list']>>().toEqualTypeOf<[string, number]>()
  expectTypeOf<Parameters<Account['audit']>>().toEqualTypeOf<[string]>()
  expectTypeOf<ReturnType<Account['audit']>>().toEqualTypeOf<Promise<number>>()
  await using t = await testApp(defineApp({ name: 'bank', entities: { account, auditor } }), {
    nodes: 1,
  })
  expect(await t.client.account('a').date('1970-01-02')).toBe(86_400_000)
  expect(await t.client.auditor('x').pay('5')).toBe(5)
  expect(await t.client.account('a').has('5')).toBe(true)
  // @ts-expect-error neither the input nor the output of the schema
  await expect(t.client.account('a').date(5)).rejects.toMatchObject({ code: 'INVALID_ARGUMENTS' })
})

it('an argument with a schema accepts a wider static type, such as string for an enum, but not a type that can never be valid', () => {
  const status = z.enum(['paid', 'sent'])
  const order = entity('order', {
    state: 0,
    schemas: {
      mark: [status],
      all: z.array(status),
      put: [z.object({ status, count: z.number(), tags: z.array(status).optional() })],
      note: [status],
    },
    methods: {
      mark: (_self, value) => value,
      all(_self, ..._values) {},
      put(_self, _value) {},
      note(_self, _value, _unchecked: 'a') {},
    },
  })
  type Order = ReturnType<Client<{ order: typeof order }>['order']>
  const route = async (handle: Order, self: Self<0>, text: string, header?: string | string[]) => {
    expectTypeOf(await handle.mark(text)).toEqualTypeOf<'paid' | 'sent'>()
    await handle.mark(header)
    await handle.all(text, 'paid')
    await handle.put(text as unknown)
    await handle.put({} as Record<string, unknown>)
    await handle.put({ status: text, count: 1, tags: [text] })
    await handle.note(text, 'a')
    await Promise.all([text].map((each) => self.call(order, 'a').mark(each)))
    self.send(order, 'a').mark(text)
    // @ts-expect-error a value that can never pass
    await handle.mark('payd')
    // @ts-expect-error a missing argument
    await handle.mark()
    // @ts-expect-error one argument too many
    await handle.mark(text, 1)
    // @ts-expect-error a missing field
    await handle.put({ status: text })
    // @ts-expect-error a misspelled field
    await handle.put({ status: 'paid', count: 1, tag: 'sent' })
    // @ts-expect-error no schema checks the second argument
    await handle.note('paid', text)
  }
  const fake: Pick<Order, 'mark'> = { mark: async (value: 'paid' | 'sent') => value }
  const inferred: Pick<Order, 'mark'> = { mark: async (value) => value }
  expectTypeOf<Parameters<Order['mark']>>().toEqualTypeOf<['paid' | 'sent']>()
  expect([route, fake, inferred]).toHaveLength(3)
})

it("inspect returns the state with the entity's declared TypeScript type", async () => {
  interface Stock {
    count: number
  }
  const stock = entity('stock', { state: { count: 1 } as Stock, methods: {} })
  const app = defineApp({ name: 'bank', entities: { account, auditor, stock } })
  await using t = await testApp(app, { nodes: 1 })
  expectTypeOf((await t.inspect('account', 'a')).state).toEqualTypeOf<{ cents: number; at: Date }>()
  expectTypeOf((await t.inspect('auditor', 'a')).state).toEqualTypeOf<number>()
  const inspection = await t.inspect('stock', 'a')
  const plain: Inspection = inspection
  expect([inspection.state.count, (inspection.state as Record<string, unknown>)['count']]).toEqual([
    1, 1,
  ])
  expect(plain.state).toEqual({ count: 1 })
})

it('an entity compiles with an explicit Entity type, with schemas that convert their input, and with a cast of its inspected state', async () => {
  const methods = { add: (self: Self<number>, n: number) => (self.state += n) }
  const annotated: Entity<typeof methods> = entity('annotated', {
    state: 0,
    schemas: { add: [z.string().transform(Number)] },
    methods,
  })
  const parsed = z.preprocess((raw) => JSON.parse(String(raw)), z.object({ n: z.number() }))
  const raw = entity('raw', {
    state: { count: 0, name: '' },
    schemas: { put: [parsed], add: [z.coerce.number()] },
    methods: {
      put: (self, value) => (self.state.count = value.n),
      add: (self, n: number) => (self.state.count += n),
    },
  })
  const entities = { annotated, raw }
  await using t = await testApp(defineApp({ name: 'old', entities }), { nodes: 1 })
  const handle = t.client.raw('a')
  expect(await handle.put('{"n":2}')).toBe(2)
  const fake: Pick<typeof handle, 'add'> = { add: async (n: number) => n }
  const twice = (n: Parameters<typeof handle.add>[0]): number => 2 * n
  expect(await fake.add(twice(1))).toBe(2)

  const inspection = await t.inspect('raw', 'a')
  expect((inspection.state as { count: number }).count).toBe(2)
  expectTypeOf(inspection).toExtend<Inspection>()
})

declare enum Color {
  Red = 'red',
}
type Tree = { readonly children: Tree[]; readonly size: number | string }
const tree: z.ZodType<{ children: Tree[]; size: number | null }> = z.any()
const untyped: StandardSchema = z.string()
const unsorted = [z.string(), z.number()]

it("entity() accepts, at compile time, schemas whose output can match the method's parameters", () => {
  const fitting = entity('fitting', {
    state: 0,
    schemas: {
      narrower: [z.literal('a')],
      wider: [z.string()],
      overlapping: [z.string().nullable()],
      branded: [z.string().brand<'A'>()],
      color: [z.literal('red')],
      fields: [z.object({ a: z.string(), b: z.literal(1) })],
      someFields: [z.object({ a: z.string() })],
      record: [z.record(z.string(), z.unknown())],
      recursive: [tree],
      optional: [z.number().optional(), z.string().default('')],
      rest: [z.string(), z.number(), z.number()],
      fewer: [z.string()],
      more: [z.string(), z.number()],
      anything: [z.any(), z.unknown(), z.string(), z.string(), z.never()],
      untyped: [untyped],
      untypedList: untyped,
      inline: [{ '~standard': { version: 1, vendor: 'own', validate: (value) => ({ value }) } }],
      unsorted,
      readonlyList: [z.array(z.string()).readonly()],
      generic: [z.string()],
      none: [],
      bytes: [z.instanceof(Uint8Array)],
      file: [z.object({ bytes: z.instanceof(Uint8Array) })],
      map: [z.map(z.string(), z.literal(1))],
    },
    methods: {
      narrower(_self, _a: string) {},
      wider(_self, _a: 'a' | 'b') {},
      overlapping(_self, _a: string | number) {},
      branded(_self, _a: string & { readonly brand: 'B' }) {},
      color(_self, _a: Color) {},
      fields(_self, _a: { a: 'x'; b: number }) {},
      someFields(_self, _a: { a: 'x'; b: number }) {},
      record(_self, _a: Tree) {},
      recursive(_self, _a: Tree) {},
      optional(_self, _a?: number, _b = '') {},
      rest(_self, _a: string, ..._b: number[]) {},
      fewer(_self, _a: string, _b: number) {},
      more(_self, _a: string) {},
      anything(_self, _a: number, _b: number, _c: unknown, _d: z.output<z.ZodAny>, _e: number) {},
      untyped: (_self, a) => a.length as number,
      untypedList(_self, _a: number) {},
      inline: (_self, a) => a.length as number,
      unsorted: (_self, a, b) => a.repeat(b) as string,
      readonlyList(_self, _a: ('a' | 1)[]) {},
      generic: <T>(_self: unknown, a: T) => a,
      none() {},
      bytes(_self, _a: Buffer) {},
      file(_self, _a: { bytes: Buffer }) {},
      map(_self, _a: Map<'a', number>) {},
    },
  })
  expect(fitting.name).toBe('fitting')
})

it('generic functions can define entities with schemas, and the parameter types are preserved', () => {
  const cell = <T>(initial: T, schema: z.ZodType<T>) =>
    entity('cell', {
      state: { value: initial },
      schemas: { set: [schema], put: [schema] },
      methods: {
        set: (self, value: T) => void (self.state.value = value),
        put: (self, value) => void (self.state.value = value),
      },
    })
  const box = <S extends StandardSchema>(schema: S) =>
    entity('box', {
      state: 0,
      schemas: { set: [schema], all: schema },
      methods: {
        set: (_self, value: number) => value,
        all: (_self, value) => value.length as number,
      },
    })
  const table = (schemas: Record<string, StandardSchema[]>) =>
    entity('table', {
      state: 0,
      schemas,
      methods: { set: (_self, value: string) => value.length },
    })
  const entities = {
    cell: cell({ n: 0 }, z.object({ n: z.number() })),
    box: box(z.any()),
    table: table({}),
  }
  type Cell = ReturnType<Client<typeof entities>['cell']>
  expectTypeOf<Parameters<Cell['set']>>().toEqualTypeOf<[{ n: number }]>()
  expectTypeOf<Parameters<Cell['put']>>().toEqualTypeOf<[{ n: number }]>()
  expect(defineApp({ name: 'generic', entities }).name).toBe('generic')
})

it("entity() rejects, at compile time, a schema whose output can never match the method's parameters", () => {
  const define = () =>
    entity('wrong', {
      state: 0,
      schemas: {
        right: [z.number()],
        // @ts-expect-error a string for a number
        scalar: [z.string()],
        // @ts-expect-error the arguments are swapped
        second: [z.number(), z.string()],
        // @ts-expect-error the output counts
        converted: [z.number().transform(String)],
        // @ts-expect-error no common value
        literal: [z.enum(['a', 'b'])],
        // @ts-expect-error a field has another type
        field: [z.object({ item: z.object({ cents: z.string() }) })],
        // @ts-expect-error other elements
        elements: [z.array(z.string())],
        // @ts-expect-error a string for a rest parameter of numbers
        rest: [z.number(), z.string()],
        // @ts-expect-error the list has a string
        list: z.tuple([z.string()]),
        // @ts-expect-error not a list
        bare: z.number(),
        // @ts-expect-error a string for a number
        query: [z.string()],
        // @ts-expect-error no such method
        missing: [z.string()],
      },
      methods: {
        right(_self, _a: number) {},
        scalar(_self, _a: number) {},
        second(_self, _a: string, _b: number) {},
        converted(_self, _a: number) {},
        literal(_self, _a: 'c') {},
        field(_self, _a: { item: { cents: number } }) {},
        elements(_self, _a: number[]) {},
        rest(_self, ..._a: number[]) {},
        list(_self, _a: number) {},
        bare(_self, _a: number) {},
      },
      queries: { query: (_self, a: number) => a },
    })
  expect(define).toThrow('schemas.missing does not name a method or query')
})

it('an entity method with a schema still type-checks when its handle is used with call, bind, map and other higher-order functions', () => {
  const till = entity('till', {
    state: 0,
    schemas: {
      add: [z.number()],
      take: [z.number(), z.string().optional()],
      put: [z.object({ list: z.array(z.string()), set: z.set(z.string()) })],
    },
    methods: {
      add: (_self, cents: number) => cents,
      take: (_self, _cents: number, note?: string) => note,
      put(_self, _value) {},
      plain(_self, _cents: number) {},
    },
  })
  type Till = ReturnType<Client<{ till: typeof till }>['till']>
  const retried = <A extends unknown[], R>(call: (...args: A) => R, ...args: A): R => call(...args)
  const use = async <N extends number>(handle: Till, name: 'add' | 'take' | 'plain', n: N) => {
    await handle[name](1)
    await handle[n > 0 ? 'add' : 'take'](1)
    await handle.add(n)
    await handle.add(JSON.parse('1'))
    await handle.add.call(undefined, 1)
    await handle.take.bind(handle, 1)('a')
    await handle.put({ list: ['a'], set: new Set() })
    await Promise.all([1].map(handle.add))
    await Promise.resolve(1).then(handle.add)
    await retried(handle.take, 1, 'a')
    const plain: { add(cents: number): Promise<number> } = handle
    handle = { ...handle, ...plain, take: async (cents, note) => note?.repeat(cents + 1) }
    handle = { ...handle, add: (...args) => handle.add(...args) }
  }
  expectTypeOf<ReturnType<Till['add']>>().toEqualTypeOf<Promise<number>>()
  expect(use).toBeTypeOf('function')
})

it('a generic function can define an entity with a schema, call it, and assign it to an Entity type', () => {
  const define = <T>(schema: z.ZodType<T>, initial: T, self: Self<0>) => {
    const cell = entity('cell', {
      state: 0,
      schemas: { set: [schema] },
      methods: { set: (_self, value: T) => [value] },
    })
    const annotated: Entity<{ set: (self: never, value: T) => T[] }> = cell
    return [annotated, self.call(cell, 'a').set(initial)]
  }
  expect(define).toBeTypeOf('function')
})
