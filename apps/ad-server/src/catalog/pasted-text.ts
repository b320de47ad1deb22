/** Removes copy-and-paste artifacts, which JSON and YAML reject, from a catalog's text. */

/** Removes a surrounding Markdown fence, keeping line numbers. */
export function withoutFence(text: string): string {
  return text.replace(FENCED, '$1$3')
}

/** Removes JavaScript comments, and turns no-break spaces between tokens into plain spaces. Keeps line numbers. */
export function withoutPasteMarks(text: string): string {
  const bare = text.replaceAll(
    SPACES,
    (match, quoted?: string) => quoted ?? match.replaceAll(/[^\t]/g, ' '),
  )
  const isJson = /^[{[]/.test(withoutComments(bare, YAML_COMMENTS).trimStart())
  return withoutComments(bare, isJson ? JSON_COMMENTS : YAML_COMMENTS)
}

export function pasteHint(line: string): string {
  if (/\s\/[/*]\s/.test(line)) return '; in YAML, start a comment with #'
  return /[^\S \t]/.test(line) ? '; replace the no-break space in this line with a space' : ''
}

function withoutComments(text: string, comments: RegExp): string {
  return text.replaceAll(comments, (match, quoted?: string) => quoted ?? match.replaceAll(/./g, ''))
}

/** Extends a regex to match quoted strings first, as group 1, so that the caller can leave those strings unchanged. */
function outsideQuotes({ source }: RegExp): RegExp {
  return new RegExp(String.raw`((?<!\w)(?:"(?:[^"\\\n]|\\.)*"|'[^'\n]*'))|${source}`, 'gm')
}

const FENCED = /^(\s*)(`{3,}|~{3,})[^\n]*(\n[^]*\n)[^\S\n]*\2\s*$/
const SPACES = outsideQuotes(/(?<=^|[-:,[{])[^\S\n]+|(?<!\s)[^\S\n]+(?=[:,\]}#/]|$)/)
const JSON_COMMENTS = outsideQuotes(/(?=\/)(?<=^|[\s,"[\]{}]|": *[\d.]+)(?:\/\/.*|\/\*[^]*?\*\/)/)
/**
 * Matches JavaScript comments in YAML. A `//` that follows an unquoted value usually does not match, because it may
 * belong to that value.
 */
const YAML_COMMENTS = outsideQuotes(
  /(?=\/)(?<=^ *|(?:^ *|[-:] +)(?:["'[{].*)?["'\]}],? +|(?:Micros|width|height): +[\d_.]+,? +|: +(?=\/\/ ))(?:\/\/.*|\/\*[^]*?\*\/)/,
)
