/** The settings that must match on all nodes, by name. */
export type JoinConfig = ReadonlyMap<string, string>

/** One setting in which a node that wants to join differs from the cluster. */
export interface ConfigDifference {
  readonly name: string
  readonly joining: string
  readonly cluster: string
}

/**
 * Lists the settings in which a joining node differs from the cluster. Skips settings that only one side has, so that a
 * rolling upgrade can add them.
 */
export function configDifferences(
  joining: JoinConfig,
  cluster: JoinConfig,
): readonly ConfigDifference[] {
  const differences: ConfigDifference[] = []
  for (const [name, value] of joining) {
    const ours = cluster.get(name)
    if (ours !== undefined && ours !== value) {
      differences.push({ name, joining: value, cluster: ours })
    }
  }
  return differences
}

export function describeDifferences(differences: readonly ConfigDifference[]): string {
  return differences
    .map(({ name, joining, cluster }) => `${name} is "${joining}" here and "${cluster}" there`)
    .join('; ')
}
