// A TypeDoc plugin that documents each entry point of the `troupe` package under the name that users import.
import { readFileSync } from 'node:fs'
import { join, posix, resolve } from 'node:path'
import { Application, Converter, normalizePath, ReflectionKind } from 'typedoc'
import { root } from '../lib/run.mjs'

export function load(app) {
  const names = new Map(
    Object.keys(exportsOf('troupe'))
      .filter((entry) => entry !== './package.json')
      .map((entry) => [sourceOf('troupe', entry), posix.join('troupe', entry)]),
  )
  // A name that several modules export gets its page in the first one. The manifest lists the runtime
  // from the bottom up, but after the entries that re-export from it.
  app.on(Application.EVENT_BOOTSTRAP_END, () => {
    const rank = (file) => Number(file.startsWith(join(root, 'packages/troupe')))
    const files = [...names.keys()].sort((a, b) => rank(a) - rank(b))
    app.options.setValue('entryPoints', files.map(normalizePath))
  })
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
    for (const module of context.project.getChildrenByKind(ReflectionKind.Module)) {
      const { fileName } = context.getSymbolFromReflection(module).valueDeclaration
      module.name = names.get(resolve(fileName))
    }
    // The runtime's comments use the names of its own packages.
    for (const { comment } of Object.values(context.project.reflections))
      for (const part of comment?.summary ?? [])
        part.text = part.text.replaceAll('@troupe/', 'troupe/')
  })
}

function exportsOf(folder) {
  return JSON.parse(readFileSync(join(root, 'packages', folder, 'package.json'), 'utf8')).exports
}

/** Follows an entry that only re-exports a package, because the module's comment is there. */
function sourceOf(folder, entry) {
  const file = join(root, 'packages', folder, exportsOf(folder)[entry]['@troupe/source'])
  const layer = /^export \* from '@troupe\/(\w+)(.*)'\s*$/.exec(readFileSync(file, 'utf8'))
  return layer === null ? file : sourceOf(layer[1], `.${layer[2]}`)
}
