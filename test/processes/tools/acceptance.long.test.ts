import { spawnSync } from 'node:child_process'
import { describe, expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { acceptanceTests } from '../../acceptance/index.ts'

describe('npm run acceptance', () => {
  it('lists all acceptance tests when it gets no arguments', () => {
    const { stdout, stderr } = spawnSync('npm', ['run', '--silent', 'acceptance'], {
      cwd: root,
      encoding: 'utf8',
    })

    expect(stderr).toBe('')
    for (const { proves } of acceptanceTests) expect(stdout).toContain(`  ${proves}\n`)
  })

  it.each([
    ['hostile-input', '1', 'hostile-input has no parts'],
    ['convergence', '9000-20000', 'convergence has 10000 parts'],
  ])(
    'exits with code 2 if --part names a part that the acceptance test does not have (test: %s, part: %s)',
    (name, part, why) => {
      const args = ['run', '--silent', 'acceptance', '--', name, '--part', part]
      const { stderr, status } = spawnSync('npm', args, { cwd: root, encoding: 'utf8' })

      expect(stderr.split('\n')[0]).toBe(why)
      expect(status).toBe(2)
    },
  )
})
