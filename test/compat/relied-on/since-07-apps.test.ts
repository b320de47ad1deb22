// Programs of release 0.7.0. Each passes and compiles there too.
import { type App, defineApp, type Entities, entity, type RequiredDeps } from 'troupe'
import { expect, expectTypeOf, it } from 'vitest'

const counter = entity('counter', { state: { count: 0 }, methods: { get: (self) => self.state } })
const entities = { counter }
const base = defineApp({ name: 'base', entities, deps: { rate: () => 2 } })
type Base = App<typeof entities, { rate: number }>

it('generic helpers that pass an app to defineApp compile and return an equal app', () => {
  const checked = <E extends Entities, D extends RequiredDeps<E>>(
    app: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => defineApp<E, D>(app)
  const inferred = <E extends Entities, D extends RequiredDeps<E>>(
    app: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => defineApp(app)
  const spread = <E extends Entities, D extends RequiredDeps<E>>(
    app: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => defineApp({ ...app, name: 'base' })
  const asApp = <E extends Entities, D extends RequiredDeps<E>>(
    app: Parameters<typeof defineApp<E, D>>[0],
  ): App<E, D> => app
  const renamed = <A extends Base>(app: A): Base => defineApp({ ...app, name: 'base' })
  const same = <A extends Base>(app: A): Base => defineApp(app)
  const extended = <O extends Pick<App, 'settings'>>(more: O) =>
    defineApp({ ...more, name: 'base', entities }).entities.counter
  const either = (isOn: boolean) =>
    defineApp(isOn ? { name: 'base', entities, workConcurrency: 2 } : { name: 'base', entities })
  const mapped: Base[] = [base].map(defineApp)
  const define: (app: Base) => Base = defineApp
  const apps = [checked(base), inferred(base), asApp(base), renamed(base), same(base), define(base)]

  expectTypeOf(either(true).entities).toEqualTypeOf(entities)
  expect([...apps, ...mapped, spread(base)]).toEqual(Array(8).fill(base))
  expect(extended({})).toBe(counter)
  expect(defineApp(base)).toBe(base)
})

it('defineApp accepts a configuration whose type has fields that are not app options', () => {
  interface Config extends Base {
    readonly owner?: string
  }
  const config: Config = base
  const loose: Base & Record<string, unknown> = { ...base }
  const untyped = defineApp({ ...JSON.parse('{}'), name: 'base', entities })

  expectTypeOf(defineApp(config)).toEqualTypeOf<Base>()
  expectTypeOf(defineApp(loose)).toEqualTypeOf<Base>()
  expect(untyped.entities['counter']).toBe(counter)
})

it('entity() throws INVALID_VALUE when `state` is a function', () => {
  expect(() => entity('made', { state: (() => ({})) as never, methods: {} })).toThrow(
    expect.objectContaining({ code: 'INVALID_VALUE' }),
  )
})
