// A demo of signing in: it gives a token for any name, without a password.
import { createHash, randomBytes } from 'node:crypto'
import { type Client, entity, type User } from 'troupe'
import { z } from 'zod'

export const userName = z.string().regex(/^[a-z0-9-]{1,24}$/, 'use 1 to 24 of a-z, 0-9 and -')

// It has no `access`, so users cannot reach it.
export const session = entity('session', {
  state: { name: '' },
  methods: {
    open(self, name: string) {
      self.state.name = name
      self.remind('expire', '7d')
    },
  },
  queries: { name: (self) => self.state.name },
  reminders: { expire: (self) => self.delete() },
})

type Sessions = Client<{ session: typeof session }>

export async function signIn(client: Sessions, name: string): Promise<string> {
  const token = randomBytes(32).toString('base64url')
  await client.session(hash(token)).open(name)
  return token
}

export async function findUser(client: Sessions, token: string): Promise<User | undefined> {
  const name = await client.session(hash(token)).name()
  return name === '' ? undefined : { id: name }
}

// The store and the dashboard show ids, so an id must not be the token itself.
function hash(token: string): string {
  return createHash('sha256').update(token).digest('hex')
}
