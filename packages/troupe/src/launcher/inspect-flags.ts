/**
 * Handles Node.js's `--inspect` flags. Users pass these flags to the launcher, but app code runs in the node processes.
 */

/** True even if the inspector could not open its port. */
export function hasInspectFlag(): boolean {
  const flags = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ')
  return /(^|\s)"?--inspect(-brk|-wait)?([=\s"]|$)/.test(flags)
}

/** Removes `--inspect` flags, or all node processes would compete for one port. */
export function withoutInspectFlags(nodeOptions: string): string {
  return nodeOptions.replaceAll(/(?<=^|\s)"?--inspect(-brk|-wait)?(=\S*|")?(?=\s|$)/g, '')
}

export function inspectorPort(): number | undefined {
  const url = process.features.inspector && process.getBuiltinModule('node:inspector').url()
  return url ? Number(new URL(url).port) : undefined
}
