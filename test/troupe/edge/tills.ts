import { defineApp } from 'troupe'
import { GCounterKey, LWWRegisterKey } from 'troupe/edge'

export const Margins = LWWRegisterKey.create<string>('margins')
export const salesOf = (user: string) => GCounterKey.create(`sales/${user}`)

/** A token is a user's name, and anything after a colon. Users have their own sales, and only Ann reads the margins. */
export function tills(greeted: string[] = []) {
  return defineApp({
    name: 'tills',
    entities: {},
    edge: {
      read: [Margins, salesOf('*')],
      write: [salesOf('*')],
      authorize({ token = '' }) {
        greeted.push(token)
        const [user] = token.split(':')
        if (user === '' || token.endsWith(':expired')) return false
        return (key) => key === `sales/${user}` || (key === 'margins' && user === 'ann')
      },
    },
  })
}
