// The compiler checks this file (`npm run types`).
import type { Crdt, RecordSample } from '@troupe/crdt'
import { expectTypeOf, it } from 'vitest'

const accepts = (value: Crdt): Crdt => value

it('the Crdt type accepts a custom type that has its own unrelated sample method', () => {
  expectTypeOf((own: Omit<Crdt, 'sample'>) => {
    accepts({ ...own, sample: (): number[] => [12, 40] })
    accepts({ ...own, sample(_ms: number, _route: string): void {} })
    accepts({ ...own, sample: <T>(items: T[]): T | undefined => items[0] })
    accepts({ ...own, sample: (): RecordSample => ({ count: 0, values: [], overheadBytes: 0 }) })
  }).toBeFunction()
})

it('Crdt.sample is typed as returning a RecordSample', () => {
  expectTypeOf((value: Crdt) => value.sample?.()).returns.toEqualTypeOf<RecordSample | undefined>()
  expectTypeOf((value: Crdt) => value.sample?.().values.map((each) => each)).returns.toEqualTypeOf<
    unknown[] | undefined
  >()
  expectTypeOf<ReturnType<NonNullable<Crdt['sample']>>>().toEqualTypeOf<RecordSample>()
})
