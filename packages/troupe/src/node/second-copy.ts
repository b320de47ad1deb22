// Warns when a process loads a second installation of `troupe`. The main entry points import this file for that side
// effect.

const COPIES = Symbol.for('troupe.copies')
/** Matches this file's URL, and captures the package's folder. Does not match when Troupe is bundled. */
const OWN_URL = /^file:\/\/(.*?)(\/lib\/packages\/troupe)?\/(src|dist)\/node\/second-copy\.[jt]s/

function registerCopy(folder: string): void {
  const copies = ((globalThis as { [COPIES]?: string[] })[COPIES] ??= [])
  if (copies.includes(folder)) return
  copies.push(folder)
  if (copies.length !== 2) return
  process.emitWarning(
    `two copies of troupe are loaded, so instanceof fails between their classes, and a UserError of one is a plain error to the other:\n  ${copies[0]}\n  ${folder}\n` +
      "Give all packages the same version of troupe, and run the project's own troupe command. With pnpm, also give them the same versions of vitest and @types/node, and run 'pnpm install'",
    { code: 'TROUPE_SECOND_COPY' },
  )
}

const folder = OWN_URL.exec(import.meta.url ?? '')?.[1]
if (folder !== undefined) registerCopy(decodeURI(folder))
