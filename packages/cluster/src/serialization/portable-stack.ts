/** Returns `record`, or a copy whose field `stack` names its files without their folders. */
export function withPortableStack(record: object): object {
  const field = Object.getOwnPropertyDescriptor(record, 'stack')
  if (field?.enumerable !== true || typeof field.value !== 'string') return record
  let frames = 0
  const stack = field.value.replaceAll(FRAME, (frame) =>
    ++frames > FRAMES_MAX ? '' : frame.replace(FOLDER, '$1'),
  )
  return { ...record, stack }
}

/** Matches a frame, also one at which the stack was cut. */
const FRAME = /\n {4}at .*|(?<=\n {4}at .*)\n(?: {0,4}| {4}at?)$/g
const FOLDER = /^(\s+at (?:[^(\\/]*\(|async )?).*[\\/]/
/** A stored stack is cut at 2,000 characters, so the length of the folder decides which later frames it still has. */
const FRAMES_MAX = 6
