/**
 * The names to query for `name`, in order, by the `search`, `domain` and `ndots` settings of resolv.conf(5).
 * The resolver of Node.js queries a name only as it is given.
 */
export function searchList(
  name: string,
  resolvConf: string,
  env: Readonly<Record<string, string | undefined>>,
): readonly string[] {
  if (name.endsWith('.')) return [name]
  const lines = resolvConf.split('\n')
  if (env['LOCALDOMAIN'] !== undefined) lines.push(`search ${env['LOCALDOMAIN']}`)
  lines.push(`options ${env['RES_OPTIONS'] ?? ''}`)
  let domains: readonly string[] = []
  let ndots = 1
  for (const line of lines) {
    const [keyword, ...values] = line
      .replace(/[#;].*/, '')
      .trim()
      .split(/\s+/)
    if (keyword === 'search' || keyword === 'domain') domains = values
    if (keyword === 'options') ndots = Number(/\bndots:(\d+)/.exec(values.join(' '))?.[1] ?? ndots)
  }
  const expanded = domains.filter((domain) => domain !== '.').map((domain) => `${name}.${domain}`)
  return name.split('.').length > ndots ? [name, ...expanded] : [...expanded, name]
}
