import { defineApp, entity, type StreamOptions, UserError } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { range } from '../watched-store.ts'
import { all, type Backend } from './backend.ts'

const room = entity('room', {
  state: {},
  streams: { state: {} as { text: string; sent?: Date }, other: 0 },
  methods: {
    post(self, text: string, fails = false) {
      const seq = self.append('state', { text, sent: new Date(self.now()) })
      if (fails) throw new UserError('FAILED')
      return seq
    },
    fill(self, count: number, length = 1) {
      for (let i = 0; i < count; i++) self.append('state', { text: 'x'.repeat(length) })
    },
    read: (self, options: StreamOptions = {}) => seqs(self.stream('state', options)),
    async postAndRead(self) {
      self.append('other', 1)
      self.trim('state', self.append('state', { text: 'own' }) - 2)
      return await seqs(self.stream('state'))
    },
    trim: (self, upTo: number) => self.trim('state', upTo),
    remove: (self) => self.delete(),
  },
})
const app = defineApp({ name: 'rooms', entities: { room } })

async function seqs(entries: AsyncIterable<{ seq: number }>): Promise<number[]> {
  return (await all(entries)).map(({ seq }) => seq)
}

export function streams(backend: Backend) {
  it('a stream read fails with STORE_UNAVAILABLE while the store is down, and works again after it recovers', async () => {
    await using t = await testApp(app, await backend())
    await t.client.room('r').fill(2)
    const read = () => seqs(t.client.room.stream('r', 'state'))
    t.store.fail()
    await expect(read()).rejects.toMatchObject({ name: 'TroupeError', code: 'STORE_UNAVAILABLE' })
    t.store.heal()
    expect(await read()).toEqual([1, 2])
  })

  it('a stream numbers its entries from 1 without gaps, across failed calls and restarts', async () => {
    await using t = await testApp(app, await backend())
    expect(await all(t.client.room.stream('r', 'state'))).toEqual([])
    const before = Math.floor(t.clock.now())
    const posts = range(30).map((i) => t.client.room('r').post(`${i}`, i % 3 === 0))
    const texts = (await Promise.allSettled(posts)).flatMap((post, i) =>
      post.status === 'fulfilled' ? [[post.value, `${i}`] as const] : [],
    )
    await t.restart()
    expect(await t.client.room('r').post('last')).toBe(21)
    const entries = await all(t.client.room.stream('r', 'state', { before: 21 }))
    expect(entries.map(({ seq, entry }) => [seq, entry.text])).toEqual(
      texts.sort(([a], [b]) => a - b),
    )
    expect(entries.map(({ seq }) => seq)).toEqual(range(20).map((i) => i + 1))
    expect(entries[0]!.at).toBeGreaterThanOrEqual(before)
    expect(entries[0]!.entry.sent).toBeInstanceOf(Date)
    expect(await t.client.room('r').postAndRead()).toEqual([21, 22])
    expect(await seqs(t.client.room.stream('r', 'other'))).toEqual([1])
  })

  it('reading a stream gives a client and an entity method the same entries or error for the same options', async () => {
    await using t = await testApp(app, await backend())
    await t.client.room('r').fill(8)
    for (const upTo of [-5, 3, 2]) await t.client.room('r').trim(upTo)
    const table: [StreamOptions, number[] | string][] = [
      [{}, [4, 5, 6, 7, 8]],
      [{ after: 3 }, [4, 5, 6, 7, 8]],
      [{ after: 8 }, []],
      [{ after: 4, before: 7 }, [5, 6]],
      [{ before: 2 }, []],
      [{ last: 2 }, [7, 8]],
      [{ last: 0 }, []],
      [{ last: 100 }, [4, 5, 6, 7, 8]],
      [{ last: 2, before: 7 }, [5, 6]],
      [{ last: 2, after: 0 }, [7, 8]],
      [{ after: 2 }, 'STREAM_TRIMMED'],
      [{ after: 0, before: 3 }, 'STREAM_TRIMMED'],
      [{ after: 9 }, 'STREAM_RESET'],
      [{ last: 1.5 }, 'INVALID_SETTING'],
      [{ before: '3' as never }, 'INVALID_SETTING'],
      [{ after: 'three' }, 'INVALID_CURSOR'],
      [{ limit: 3 } as never, 'INVALID_SETTING'],
    ]
    for (const [options, expected] of table) {
      const reads = [
        seqs(t.client.room.stream('r', 'state', options)),
        t.client.room('r').read(options),
      ]
      const results = await Promise.all(reads.map((read) => read.catch((error) => error.code)))
      expect([options, ...results]).toEqual([options, expected, expected])
    }
    await expect(all(t.client.room.stream('r', 'nope' as never))).rejects.toMatchObject({
      code: 'UNKNOWN_STREAM',
    })
    await expect(t.client.room('r').trim(NaN)).rejects.toMatchObject({ code: 'INVALID_SETTING' })
    await t.client.room('r').trim(100)
    expect([await t.client.room('r').read(), await t.client.room('r').post('')]).toEqual([[], 9])
  })

  it('a stream read in progress fails with STREAM_TRIMMED after a trim, and with STREAM_RESET after the entity is deleted', async () => {
    await using t = await testApp(app, await backend())
    const handle = t.client.room('r')
    const overtaken = async (change: () => Promise<unknown>) => {
      let last = 0
      try {
        for await (const { seq } of t.client.room.stream('r', 'state')) {
          if (last === 0) await change()
          else expect(seq).toBe(last + 1)
          last = seq
        }
      } catch (error) {
        return (error as UserError).code
      }
      return last
    }
    await handle.fill(2_500)
    await handle.fill(7, 400_000)
    expect(await overtaken(() => handle.post('after the start'))).toBe(2_507)
    expect(await overtaken(() => handle.trim(1_200))).toBe('STREAM_TRIMMED')
    expect(await overtaken(() => handle.remove().then(() => handle.fill(3_000)))).toBe(
      'STREAM_RESET',
    )
    expect(await seqs(t.client.room.stream('r', 'state', { before: 3 }))).toEqual([1, 2])
  })
}
