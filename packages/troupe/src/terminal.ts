/** Sanitizes users' text for terminals, so it cannot move the cursor, set a title or reorder a line. */

/** Escapes control characters as `\uXXXX`. Compact JSON stays valid and keeps its meaning. */
export function printable(text: string): string {
  return text.replaceAll(
    /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** Like `printable`, but keeps line feeds and tabs. */
export function printableLines(text: string): string {
  return text.replaceAll(/[^\n\t]+/g, printable)
}

/** Hides the passwords of the connection URLs that an error quotes. */
export function withoutPasswords(text: string): string {
  return text
    .replaceAll(/(:\/+[^\s:/]*:)\S*@/g, '$1***@')
    .replaceAll(/(password=)[^\s&]*/gi, '$1***')
}

/** Returns the start of an error's text without passwords. It masks first, because a cut URL is not recognized. */
export function maskedStart(text: string, lengthMax: number): string {
  return withoutPasswords(text.slice(0, lengthMax + 4_000)).slice(0, lengthMax)
}

export function shortened(text: string, lengthMax: number = 200): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}… (truncated)` : text
}

export function choices(names: readonly string[]): string {
  return shortened([...new Set(names)].sort().join(', '), 1_000) || 'none'
}

export function counted(count: number, one: string, many: string = `${one}s`): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? one : many}`
}

/** Aligns `rows` in columns. To align several calls, pass the same `widths` array, which each call updates. */
export function tableLines(rows: readonly (readonly string[])[], widths: number[] = []): string[] {
  for (const row of rows)
    for (const [i, cell] of row.entries()) widths[i] = Math.max(widths[i] ?? 0, cell.length)
  return rows.map((row) =>
    row
      .map((cell, i) => cell.padEnd(widths[i] as number))
      .join('  ')
      .trimEnd(),
  )
}
