// An app with a durable flag and a durable counter, both written at a majority.
import { defineApp, GCounterKey, LWWRegisterKey, writeMajority } from 'troupe'

const Flag = LWWRegisterKey.create<string>('flag')
const Count = GCounterKey.create('count')
const MAJORITY = { consistency: writeMajority({ timeoutMs: 20_000 }) }

export default defineApp({
  name: 'shop',
  durableKeys: ['flag', 'count'],
  deps: {
    // A factory runs once the node has its slot, and before it joins.
    probe: () => (console.log('the node has a slot'), {}),
  },
  http:
    ({ data }) =>
    async ({ url = '' }, response) => {
      if (url === '/')
        return void response.end(`${data.read(Flag)?.value} ${data.read(Count)?.value}`)
      const replies = await Promise.all([
        data.update(Flag, (flag) => flag.set(url.slice(1)), MAJORITY),
        data.update(Count, (count) => count.increment(), MAJORITY),
      ])
      response.end(replies.map(({ type }) => type).join())
    },
})
