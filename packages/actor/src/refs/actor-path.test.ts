import { describe, expect, it } from 'vitest'
import { checkName, generatedName, escapeActorName } from './actor-path.ts'

describe('actor names', () => {
  it.each(['account-1', 'a', 'A_b.c*d', "x+:@&=,!~';", 'caf%c3%a9', 'a$b'])(
    'checkName accepts the valid name %s',
    (name) => {
      expect(() => checkName(name)).not.toThrow()
    },
  )

  it.each(['', '$a', 'a/b', 'a b', 'ä', '%', '%4', 'a%zz', 'a#1', 'a\n'])(
    'checkName rejects the invalid name %j, and lists the allowed characters',
    (name) => {
      expect(() => checkName(name)).toThrow(/cannot name an actor: use letters/)
    },
  )

  it('nameFor converts any string to a valid name, and distinct strings to distinct names', () => {
    const texts = ['plain', '', 'ä', 'a b', 'a%20b', '%20', '$a', 'a/b', '雪', '%00', '\u0000']
    const names = texts.map(escapeActorName)

    for (const name of names) expect(() => checkName(name)).not.toThrow()
    expect(new Set(names).size).toBe(texts.length)
    expect(escapeActorName('plain')).toBe('plain')
  })

  it('generatedName numbers anonymous children $a, $b and so on, in base 36', () => {
    expect([0, 1, 25, 26, 35, 36, 37].map(generatedName)).toEqual([
      '$a',
      '$b',
      '$z',
      '$0',
      '$9',
      '$ba',
      '$bb',
    ])
  })
})
