import type { Mutant } from './mutant.ts'

const folder = 'packages/troupe/src/crash-guard'

function mutant(name: string, file: string, search: string, replacement: string): Mutant {
  return { name, file: `${folder}/${file}.ts`, search, replacement, tests: ['src/crash-guard'] }
}

/** Which execution is blamed for a blocked or ended node, and for how long. */
export const crashGuardMutants: readonly Mutant[] = [
  mutant(
    'crash guard: a process pause counts as blocking',
    'block-detector',
    'Math.min(elapsedMs, 2 * intervalMs)',
    'elapsedMs',
  ),
  mutant(
    'crash guard: waiting for a CPU counts as blocking',
    'block-detector',
    ' || suspect.ownMs < ownMs',
    '',
  ),
  mutant(
    'crash guard: the times of different executions add up',
    'block-detector',
    'token !== suspect.token',
    'suspect.token === 0',
  ),
  mutant(
    'crash guard: an execution is blamed while other code blocks',
    'block-detector',
    'token === 0 || thread',
    'thread',
  ),
  mutant(
    'crash guard: a callback is attributed to the latest retry',
    'attribution',
    'this.#show(this.#ownerOfResource())',
    'this.#show(this.#written)',
  ),
  mutant(
    'crash guard: an evicted node withdraws its record',
    'open-incidents',
    '    if (node.isFenced) return undefined\n',
    '',
  ),
  mutant(
    'crash guard: a withdrawal removes a later incident',
    'culprits',
    ' || each.at !== at',
    '',
  ),
  mutant(
    'crash guard: a look-up joins a read that has begun',
    'culprit-list',
    '    waiting = undefined\n    return read()',
    '    return read().finally(() => (waiting = undefined))',
  ),
]
