import { expect, it } from 'vitest'
import { callText, valueText } from './call-text.ts'

it.each([
  ['db.query', ['update users set password = $1', ['hunter2']]],
  ['db.query', ["alter role ann password 'hunter2'"]],
  ['db.query', [`${'long '.repeat(60)} password = $1`, ['hunter2']]],
  ['db.open', ['postgres://ann:hunter2@db/shop']],
  ['mail.send', [{ user: 'ann', pass: 'hunter2' }]],
  ['api.get', [{ headers: { authorization: 'Basic hunter2' } }]],
  ['redis.call', ['AUTH', 'hunter2']],
  ['users.checkPassword', ['ann', 'hunter2']],
])('callText masks the password in a call to %s with the arguments %j', (path, args) => {
  expect(callText(path, args)).toContain('***')
  expect(callText(path, args)).not.toContain('hunter2')
})

it('valueText masks the result of a call whose arguments mention a password', () => {
  expect(valueText('hunter2', callText('vault.get', ['db-password']))).toBe('***')
  expect(callText('db.take', ['author', { id: 1 }])).toBe("db.take('author', { id: 1 })")
})
