import { defineApp, entity } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import { all } from './conformance/backend.ts'

const room = entity('room', {
  state: { isOpen: true },
  streams: { messages: '' },
  access: { messages: (self) => self.state.isOpen },
  methods: {
    post: (self, text: string) => self.append('messages', text),
    close(self) {
      self.state.isOpen = false
      self.append('messages', 'secret')
    },
  },
})

it("a user's stream read does not return entries that were appended after the access check but before the store was read", async () => {
  const store = memoryStore()
  await using t = await testApp(defineApp({ name: 'rooms', entities: { room } }), { store })
  await t.client.room('r').post('public')
  const peek = store.peek!.bind(store)
  vi.spyOn(store, 'peek').mockImplementationOnce(async (...args) => {
    await t.client.room('r').close()
    return peek(...args)
  })
  const read = () => all(t.client.room.stream('r', 'messages', { as: { id: 'ann' } }))

  expect(await read()).toMatchObject([{ entry: 'public' }])
  await expect(read()).rejects.toMatchObject({ code: 'FORBIDDEN' })
})
