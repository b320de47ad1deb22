import type { Write } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'
import { UNTIL_RELEASED } from './protocol.ts'
import { qualified } from './record.ts'

/** Marks entities with pending work in a store that has no due-time index. */
export const DUE_TAG = '|due'

/** Marks entities whose reminders, sends or tasks may have failed, so that the metrics can find them. */
export const FAILING_TAG = '|failing'

export function tagsOf({ name, tags }: Definition, state: unknown): readonly string[] {
  if (tags === undefined) return [name]
  const own = tags(state)
  if (Array.isArray(own) && own.every(isTag)) {
    const distinct = new Set<string>()
    for (const tag of own) {
      if (distinct.add(tag).size <= TAGS_MAX) continue
      const message = `${name} would have more than ${TAGS_MAX} tags; return fewer from its tags function`
      throw new TroupeError('VALUE_TOO_LARGE', message)
    }
    return [name, ...Array.from(distinct, (tag) => qualified(name, tag))]
  }
  throw new TroupeError(
    'INVALID_VALUE',
    `tags of ${name} must return an array of strings, each with up to 200 characters and no control characters`,
  )
}

export function isTag(tag: unknown): tag is string {
  return typeof tag === 'string' && tag.length <= 200 && !/[\p{Cc}\p{Cs}]/u.test(tag)
}

/** Returns the write fields that make the scheduler wake the entity at `dueAt`. `tags` must exclude `DUE_TAG`. */
export function dueListing(
  dueAt: number,
  tags: readonly string[],
  hasDueIndex: boolean,
): Pick<Write, 'tags' | 'dueAt'> {
  if (dueAt >= UNTIL_RELEASED) return { tags, dueAt: undefined }
  return hasDueIndex ? { tags, dueAt } : { tags: [...tags, DUE_TAG], dueAt: undefined }
}

const TAGS_MAX = 100_000
