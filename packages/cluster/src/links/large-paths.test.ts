import { describe, expect, it } from 'vitest'
import { LargeMessagePaths } from './large-paths.ts'

describe('LargeMessagePaths', () => {
  it.each([
    ['/user/reports', ['/user/reports'], ['/user/report', '/user/reports/one', '/user']],
    ['/user/*', ['/user/a', '/user/b'], ['/system/a', '/user/a/b']],
    ['/user/*/pictures', ['/user/a/pictures'], ['/user/pictures', '/user/a/b/pictures']],
    ['/user/store/**', ['/user/store/a', '/user/store/a/b'], ['/user/store', '/user/stores/a']],
  ])('matches only the intended actor paths for the pattern %s', (pattern, those, others) => {
    const paths = new LargeMessagePaths([pattern])

    expect(those.filter((path) => paths.has(path))).toEqual(those)
    expect(others.filter((path) => paths.has(path))).toEqual([])
  })

  it.each(['', 'user/a', '/user', '/user/', '/user/**/a', '//a'])(
    'rejects the invalid pattern %j',
    (pattern) => {
      expect(() => new LargeMessagePaths([pattern])).toThrow(/largeMessagePaths: expected a path/)
    },
  )

  it('matches no path if it has no patterns', () => {
    const none = new LargeMessagePaths([])

    expect(none.has('/user/a')).toBe(false)
    expect(none.isEmpty).toBe(true)
  })
})
