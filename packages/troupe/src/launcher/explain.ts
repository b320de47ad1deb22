export function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  if (/^(Troupe|User|Actor|Cluster|Persistence|Replicator|Sharding)Error$/.test(error.name))
    return error.message
  return appStack(error.stack ?? error.message)
}

export function appStack(stack: string): string {
  return stack
    .split('\n')
    .filter(
      (line) =>
        !/^\s+at .*(node:|\?troupe-interop=|[\\/]pirates[\\/]|packages[\\/](troupe|actor|cluster|sharding)[\\/])/.test(
          line,
        ),
    )
    .join('\n')
}
