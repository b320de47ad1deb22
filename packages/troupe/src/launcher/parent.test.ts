import { afterEach, expect, it, vi } from 'vitest'
import { hasParent } from './parent.ts'

afterEach(() => vi.restoreAllMocks())

it("hasParent returns true for the id of the running parent process, and false for the process's own id", () => {
  expect([hasParent(process.ppid), hasParent(process.pid)]).toEqual([true, false])
})

it.each([
  ['ESRCH means that the parent has exited', 'ESRCH', false],
  ['EPERM means that the parent is running', 'EPERM', true],
])('hasParent interprets the error code of process.kill: %s', (_, code, isRunning) => {
  vi.spyOn(process, 'kill').mockImplementation(() => {
    throw Object.assign(new Error(code), { code })
  })
  expect(hasParent(process.ppid)).toBe(isRunning)
})
