import { TroupeError } from '../errors.ts'

/** Throws unless `role` is a valid role name, usable in a list such as `--roles api,worker`. */
export function checkRole(
  role: unknown,
  where: string,
  code: 'INVALID_DEFINITION' | 'INVALID_SETTING',
): void {
  if (typeof role === 'string' && /^\w[\w.:-]{0,63}$/.test(role)) return
  throw new TroupeError(
    code,
    `${where}: a role is one name of up to 64 letters, digits and - _ . :, such as 'worker'; got ${JSON.stringify(role)}`,
  )
}

/** Maps each role to its nodes. */
export type RoleHolders<Node = string> = Readonly<Record<string, readonly Node[]>>

export function checkHolders(holders: RoleHolders<unknown>, nodes: readonly unknown[]): void {
  const invalid = (message: string): TroupeError => new TroupeError('INVALID_SETTING', message)
  const example = `{ worker: ${JSON.stringify(nodes.slice(-2))} }`
  if (typeof holders !== 'object' || holders === null || Array.isArray(holders))
    throw invalid(`roles must list the nodes of each role, such as ${example}`)
  for (const [role, listed] of Object.entries(holders)) {
    checkRole(role, 'roles', 'INVALID_SETTING')
    if (!Array.isArray(listed)) throw invalid(`roles.${role} must be an array, as in ${example}`)
    for (const node of listed.filter((each) => !nodes.includes(each)))
      throw invalid(
        `the role ${role} is given to the unknown node ${JSON.stringify(node)}; the nodes are ${nodes.join(', ')}`,
      )
  }
}

export function rolesHeld<Node>(
  holders: RoleHolders<Node> | undefined,
  node: Node,
): string[] | undefined {
  const given = Object.entries(holders ?? {})
  if (given.length === 0) return undefined
  return given.filter(([, nodes]) => nodes.includes(node)).map(([role]) => role)
}

export function joinRoles(own: readonly string[] = [], added: readonly string[] = []): string[] {
  return [...new Set([...own, ...added])]
}
