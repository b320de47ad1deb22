import type { JSX } from 'preact'
import { type ClusterReport, outageWarnings, roleWarnings } from '../src/client/node-reports.ts'
import { reaches } from './nodes.tsx'

type Nodes = ClusterReport['nodes']

/** Shows what is wrong with the cluster as a whole, above every page. */
export function Notices({ cluster }: { cluster: ClusterReport }): JSX.Element {
  const { nodes, reloadError, holdEndedBy } = cluster
  const held = namesOf(nodes.filter(({ isHeld }) => isHeld))
  const storeless = namesOf(nodes.filter(({ isCutFromStore }) => isCutFromStore))
  const silent = nodes
    .filter(({ answer }) => answer === undefined)
    .map(({ name, state }) => (state === 'up' ? name : `${name} (${state})`))
    .join(', ')
  const warnings = [
    held && `A held partition isolates ${held}. No node is evicted until you heal it.`,
    holdEndedBy && `The held partition has ended, because ${holdEndedBy}.`,
    sidesText(nodes),
    storeless && `Cut from the store until you heal it: ${storeless}.`,
    silent && `No reply from ${silent}. Figures and lists cover only the nodes that reply.`,
    ...outageWarnings(nodes),
    ...roleWarnings(nodes),
  ]
  return (
    <>
      {reloadError !== undefined && (
        <div class="notice broken" role="alert">
          The reload failed. The nodes run the last good version.
          <pre tabIndex={0}>{reloadError}</pre>
        </div>
      )}
      {warnings.filter(Boolean).map((warning) => (
        <p class="notice" role="status">
          {warning}
        </p>
      ))}
    </>
  )
}

/** Describes which of the replying nodes reach each other, unless all do. */
function sidesText(nodes: Nodes): string | undefined {
  const replying = nodes.filter(({ answer }) => answer)
  const sideOf = (node: Nodes[number]): Nodes =>
    replying.filter((other) => other === node || (reaches(node, other) && reaches(other, node)))
  const sides = replying.map(sideOf)
  if (sides.every((side) => side.length === replying.length)) return undefined
  const texts = sides.map(
    (side) => `${namesOf(side)} ${side.length > 1 ? 'reach each other' : 'reaches no other node'}.`,
  )
  return [...new Set(texts)].join(' ')
}

function namesOf(nodes: Nodes): string {
  return new Intl.ListFormat('en').format(nodes.map(({ name }) => name))
}
