import { describe, expect, it } from 'vitest'
import { ID_LENGTH_MAX, URL_LENGTH_MAX, identifierFault, urlFault } from './identifier.ts'

describe('identifierFault', () => {
  it.each(['site-123', 'slot banner', 'créatif-1', '広告', 'a'.repeat(ID_LENGTH_MAX)])(
    'accepts a valid id: %j',
    (text) => {
      expect(identifierFault(text)).toBeUndefined()
    },
  )

  it.each([
    ['', 'is empty'],
    ['a'.repeat(ID_LENGTH_MAX + 1), 'is longer than 128 characters'],
    ['site|slot', 'contains a bar (|)'],
    ['a\r\nSet-Cookie: x', 'contains control characters'],
    ['a\u0000', 'contains control characters'],
    ['a\u0085b', 'contains control characters'],
    ['\u202eevil', 'contains direction marks'],
    ['half \ud800', 'is not valid Unicode'],
  ])('returns the reason why an id is invalid: %j', (text, fault) => {
    expect(identifierFault(text)).toBe(fault)
  })
})

describe('urlFault', () => {
  it.each(['https://example.test/', 'http://example.test/a?b=c|d', '/blog/tags/puppet'])(
    'accepts an HTTP URL or an absolute path: %j',
    (text) => {
      expect(urlFault(text)).toBeUndefined()
    },
  )

  it.each([
    ['javascript:alert(1)', 'does not start with http://, https:// or one slash'],
    ['https:///x', 'does not start with http://, https:// or one slash'],
    ['//evil.example/', 'does not start with http://, https:// or one slash'],
    ['/\\evil.example/', 'does not start with http://, https:// or one slash'],
    ['/a b', 'contains a space'],
    ['/a\nb', 'contains control characters'],
    ['/' + 'a'.repeat(URL_LENGTH_MAX), 'is longer than 1024 characters'],
  ])('returns the reason why a URL is invalid: %j', (text, fault) => {
    expect(urlFault(text)).toBe(fault)
  })
})
