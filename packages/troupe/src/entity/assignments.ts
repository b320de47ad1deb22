import { hasFields } from '../api/defaults.ts'

/** Calls `onAssign` the first time that each of `fields`, or a nested field, is assigned, even to an equal value. */
export function watchAssignments(
  value: unknown,
  fields: readonly string[],
  onAssign: () => void,
): void {
  if (!hasFields(value)) return
  for (const field of fields) {
    const current = value[field]
    if (hasFields(current)) watchAssignments(current, Object.keys(current), onAssign)
    Object.defineProperty(value, field, {
      get: () => current,
      set(this: object, next: unknown) {
        Object.defineProperty(this, field, {
          value: next,
          writable: true,
          enumerable: true,
          configurable: true,
        })
        onAssign()
      },
    })
  }
}
