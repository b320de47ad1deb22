export interface Round {
  readonly name: 'online' | 'offline'
  readonly adIds: readonly string[]
  readonly limit: number
}

export function namesOf(what: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, index) => `${what}-${index + 1}`)
}

export function roundsOf({
  ads,
  limit,
}: {
  readonly ads: number
  readonly limit: number
}): readonly [Round, Round] {
  const adIds = namesOf('ad', ads)
  return [
    { name: 'online', adIds, limit },
    { name: 'offline', adIds, limit },
  ]
}
