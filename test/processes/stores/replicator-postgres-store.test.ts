import { postgresStore } from '@troupe/replicator/postgres'
import { afterAll, describe, expect, it } from 'vitest'
import { aDurableStore } from '../../replicator/store-conformance.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
if (programs === undefined)
  console.log('PostgreSQL is not installed: durable keys in it are not tested')
const server = programs === undefined ? undefined : await startPostgres(programs)
const url = server?.url ?? ''
afterAll(() => server?.stop())
let nodes = 0

describe.skipIf(server === undefined)('the PostgreSQL store of durable keys', () => {
  aDurableStore('store conformance', () => {
    const node = `node-${++nodes}`
    return () => postgresStore({ url, node })
  })

  it("keeps each node's records separate when several nodes start at the same time", async () => {
    const stores = ['a', 'b', 'c'].map((node) => postgresStore({ url, node, schema: 'crowded' }))
    await Promise.all(stores.map((store) => store.load()))
    await Promise.all(stores.map((store, i) => store.write(new Map([[1, Uint8Array.of(i)]]))))

    const records = await Promise.all(stores.map((store) => store.load()))
    expect(records.map((each) => each.get(1)?.[0])).toEqual([0, 1, 2])
    await Promise.all(stores.map((store) => store.close()))
  })

  it("rejects a write from one store instance after another instance has loaded the same node's records", async () => {
    const [old, successor] = [1, 2].map(() => postgresStore({ url, node: 'web-0' })) as [S, S]
    await old.load()
    await old.write(new Map([[1, Uint8Array.of(1)]]))
    await successor.load()

    const late = old.write(
      new Map([
        [1, undefined],
        [2, Uint8Array.of(2)],
      ]),
    )
    await expect(late).rejects.toThrow('another process has opened the records of node "web-0"')
    await successor.write(new Map([[3, Uint8Array.of(3)]]))
    expect(new Set((await successor.load()).keys())).toEqual(new Set([1, 3]))
    await Promise.all([old.close(), successor.close()])
  })

  it('fails to load, with an error that names the node, if the database is unreachable', async () => {
    const store = postgresStore({ url: `${url}-elsewhere`, node: 'web-0' })

    await expect(store.load()).rejects.toThrow('the records of node "web-0" in PostgreSQL cannot')
    await store.close()
  })
})

it.each([
  ['postgresql://ann:secret@one:5432,two:5432/shop?target_session_attrs=read-write', true],
  ['postgres://one,two', true],
  ['postgres://one:1,two:2/shop?application_name=me@x', true],
  ['postgres://one,two/shop?host=three', false],
  ['postgresql://[::1]:5432,[::1]:5433/shop', true],
  ['postgresql:///shop?host=one,two&password=secret', true],
  ['postgresql://ann:tea,milk@one/shop', false],
  ['postgresql://one/shop,2?application_name=a,b', false],
  ['postgresql:///shop?host=/run/a,b', false],
  ['postgresql://%2Frun%2Fa,b/shop', false],
])('a PostgreSQL URL is refused only if it lists several hosts: %s', (url, isRefused) => {
  const create = expect(() => postgresStore({ url, node: 'a' }))
  if (isRefused) create.toThrow(/^url lists several hosts(?!.*secret)/)
  else create.not.toThrow()
})

it("the replicator's postgresStore throws for an empty url, an empty node or a reserved schema", () => {
  expect(() => postgresStore({ url: '', node: 'a' })).toThrow('url must be like postgresql://')
  expect(() => postgresStore({ url: 'x', node: '' })).toThrow(
    'node must be a non-empty string, got ""',
  )
  expect(() => postgresStore({ url: 'x', node: 'a', schema: 'pg_catalog' })).toThrow(
    'schema must be',
  )
})

type S = ReturnType<typeof postgresStore>
