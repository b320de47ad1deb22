/**
 * The events of a run with a lane for each node: `●` where the event concerns it, `│` while it runs,
 * and nothing while it is down.
 *
 *     a b c
 *     ● ● │      18000.0 ms  cut a → b
 *     │ ● │      18211.5 ms  crash b
 *     ●   │      19400.1 ms  a warn: …
 */
export function laneTrace(names: readonly string[], events: readonly string[]): readonly string[] {
  const down = new Set(names)
  const lines = events.map((event) => {
    const text = event.replace(/^\s*[\d.]+ ms\s+/, '')
    const concerned = new Set(nodesIn(text, names))
    const [verb, node = ''] = text.split(' ')
    if (verb === 'start') down.delete(node)
    const lanes = names.map((name) => (concerned.has(name) ? '●' : down.has(name) ? ' ' : '│'))
    if (verb === 'crash' || verb === 'ended') down.add(node)
    return `${lanes.join(' ')}  ${event}`
  })
  return [names.map((name) => name.slice(0, 1)).join(' '), ...lines]
}

/** Returns the nodes involved in an event. Log lines and messages count only for their own node. */
function nodesIn(text: string, names: readonly string[]): readonly string[] {
  if (text.startsWith('at the end')) return []
  const own = /^(\S+) (?:(?:info|warn|error):|\S+ ←)/.exec(text)
  const words = own === null ? text.split(/[\s,|→–]+/) : [own[1]]
  return names.filter((name) => words.includes(name))
}
