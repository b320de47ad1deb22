/** `scripts/pack.mjs` changes this to 'troupe' in the copy that the `troupe` package contains. */
const INSTALLED_AS: string = '@troupe/actor'

const FIRST_LOADED = Symbol.for('troupe.installedAs')

/** Warns if the process has loaded both the runtime in `troupe` and that of the `@troupe/*` packages. */
export function warnOfMixedInstalls(): void {
  const host = globalThis as { [FIRST_LOADED]?: string }
  if ((host[FIRST_LOADED] ??= INSTALLED_AS) === INSTALLED_AS) return
  globalThis.process.emitWarning(
    'both troupe and @troupe/actor are loaded. Each has its own copy of the runtime, so instanceof fails between their classes, and their versions can differ. ' +
      "Import 'troupe/actor', 'troupe/cluster' and so on in place of '@troupe/*', and uninstall the @troupe packages",
    { code: 'TROUPE_MIXED_INSTALLS' },
  )
}
