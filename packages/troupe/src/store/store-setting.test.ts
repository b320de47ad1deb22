import { expect, it } from 'vitest'
import { isPostgres } from './store-setting.ts'

it.each([
  'app:hunter2@db:5432/shop',
  'postgress:/app:hunter2@db/shop',
  'Server=db;Password=hunter2',
])('isPostgres throws for a mistyped database URL without showing its password: %s', (setting) => {
  expect(() => isPostgres(setting)).toThrow(/^store must be a folder or a URL(?!.*hunter2)/)
})

it.each(['.troupe', 'data/a:b@c', '/srv/app@2', 'C:\\Users\\app@corp'])(
  'isPostgres returns false for the folder path %s',
  (setting) => {
    expect(isPostgres(setting)).toBe(false)
  },
)
