/** Keeps what the user has selected in the URL's fragment, so that a reload, a link and Back restore it. */

type Changes = Readonly<Record<string, string | readonly string[] | undefined>>

/** Returns the current page's selection. The whole dashboard renders again when it changes. */
export function selection(): URLSearchParams {
  return new URLSearchParams(/\?(.*)/.exec(location.hash)?.[1])
}

export function selected(name: string): string | undefined {
  return selection().get(name) ?? undefined
}

/** Changes the selection. An empty value removes its field. Typing replaces the history's entry, instead of adding one. */
export function select(changes: Changes, { isTyping = false } = {}): void {
  const fields = selection()
  for (const [name, values = []] of Object.entries(changes)) {
    fields.delete(name)
    for (const value of [values].flat()) if (value !== '') fields.append(name, value)
  }
  const [page] = location.hash.split('?')
  const hash = fields.size === 0 ? `${page}` : `${page}?${fields.toString()}`
  if (hash === location.hash) return
  history[isTyping ? 'replaceState' : 'pushState'](null, '', hash)
  dispatchEvent(new Event('hashchange'))
}
