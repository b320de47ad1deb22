// Collects the site's pages: docs/README.md, and all that can be reached from it by links. A linked source file or
// folder becomes a page too, so that the site needs no repository beside it.
import * as fs from 'node:fs'
import { dirname, join, posix } from 'node:path'

const isImage = (path) => /\.(png|svg)$/.test(path)

/** Returns the path in the site of a file or folder of the checkout. */
export function pageOf(path) {
  if (path === 'README.md') return 'index.md'
  // The site would not serve a folder such as `.ci`.
  const visible = path.replace(/(^|\/)\./g, '$1_')
  return path.endsWith('.md') || isImage(path) ? visible : `${visible}.source.md`
}

/** Writes the pages of the checkout `root` into `folder`. */
export function writePages(root, folder) {
  const paths = new Set(['docs/README.md'])
  for (const path of paths) {
    const linkTo = (target) => {
      const [file, anchor] = target.split('#')
      if (file === '' || /^[a-z]+:/.test(file)) return target
      const linked = posix.join(posix.dirname(path), file).replace(/\/$/, '')
      if (!fs.existsSync(join(root, linked)))
        throw new Error(`${path} links to ${target}, which does not exist; correct that link`)
      paths.add(linked)
      const relative = posix.relative(posix.dirname(pageOf(path)), pageOf(linked))
      return `./${relative}${anchor === undefined ? '' : `#${anchor}`}`
    }
    const copy = join(folder, pageOf(path))
    fs.mkdirSync(dirname(copy), { recursive: true })
    fs.writeFileSync(copy, contentOf(root, path, linkTo))
  }
}

function contentOf(root, path, linkTo) {
  const file = join(root, path)
  if (isImage(path)) return fs.readFileSync(file)
  const head = `---\nsearch: false\naside: false\n---\n\n# \`${path}\`\n\n`
  if (fs.statSync(file).isDirectory()) {
    const entries = fs.readdirSync(file, { withFileTypes: true })
    const names = entries.filter((each) => each.isFile()).map(({ name }) => name)
    const row = (name) => `- [${name}](${linkTo(`${posix.basename(path)}/${name}`)})\n`
    return head + names.map(row).join('')
  }
  const text = fs.readFileSync(file, 'utf8')
  // Highlighting these files would take most of the build's time and memory.
  if (!path.endsWith('.md')) return `${head}~~~~~~\n${text}~~~~~~\n`
  // Code blocks stay as they are. Comments are for the tests of the reference.
  return text.replaceAll(/^ *```[^]*?^ *```$|^<!--.*-->$|\]\(([^)\s]+)\)/gm, (whole, target) =>
    target ? `](${linkTo(target)})` : whole.startsWith('<') ? '' : whole,
  )
}

/** Returns a page with a section for each exported name, through which the site's search finds the API reference. */
export function apiNamesPage(names) {
  const sections = names.map(
    ({ name, module, summary, url }) =>
      `## \`${name}\`\n\n${summary}\n\n[\`${name}\` in \`${module}\`](/api/${url})\n`,
  )
  return `---\naside: false\n---\n\n# API\n\n${sections.join('\n')}`
}
