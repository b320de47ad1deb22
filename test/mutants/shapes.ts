import type { Mutant } from './mutant.ts'

function mutant(name: string, file: string, search: string, replacement = ''): Mutant {
  return {
    name: `shapes: ${name}`,
    file: `packages/troupe/src/${file}.ts`,
    search,
    replacement,
    tests: ['test/simulation/app-shapes.test'],
    simulation: 'a changed app keeps its data, or is refused',
  }
}

/** Each removes one rule that keeps stored values right when an app's declarations change. */
export const shapeMutants: readonly Mutant[] = [
  mutant(
    'a start gives up fields, and settles initial values',
    'shape/release',
    'afterStart(tables.get(key), fields, { isDev, isRepeat })',
    'afterEffect(tables.get(key), fields, shape.digest, !isRepeat)',
  ),
  mutant(
    'a shape takes effect on any member',
    'node/shape-follower',
    'each.upNumber > self.upNumber',
    'each.upNumber !== self.upNumber',
  ),
  mutant(
    'a later initial value replaces a settled one',
    'shape/fields',
    '(isKept ? recorded.value : undefined) ?? own.value',
    'own.value',
  ),
  mutant(
    'a deleted nested field is not listed',
    'record/absent-fields',
    "if (typeof first === 'object' && !hasAll(value[name], first)) return false",
  ),
  mutant(
    'a field that a row has left out is filled',
    'shape/row-format',
    "fill.fill !== 'Never' &&",
    'isFilled(fill) &&',
  ),
  mutant(
    'a field is not filled after the rollback of its removal',
    'shape/fill',
    " || fill === 'Removed'",
  ),
  mutant(
    'migrate does not get the fields of the versions between',
    'shape/upgrade-state',
    'if (version <= stored.version) continue',
    'if (version > 0) continue',
  ),
  mutant(
    'a name that was given up returns with its old values',
    'shape/compare',
    '      field.isRetired &&\n',
    '      false &&\n',
  ),
  mutant(
    'a refusal offers one of several possible renames',
    'shape/compare',
    'alike.length === 1 && rivals.length === 1',
    'alike.length >= 1',
  ),
]
