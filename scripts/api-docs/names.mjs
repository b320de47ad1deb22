// Writes names.json beside the reference: each exported name with its summary and page, for the site's search.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ReflectionKind, RendererEvent } from 'typedoc'

export function load({ renderer }) {
  renderer.on(RendererEvent.END, ({ pages, outputDirectory }) => {
    const names = pages
      .filter(({ model }) => model.parent?.kindOf(ReflectionKind.Module))
      .map(({ model, url }) => {
        const parts = (model.comment ?? model.signatures?.[0].comment)?.summary ?? []
        const [summary] = parts
          .map(({ text }) => text)
          .join('')
          .split('\n\n')
        return { name: model.name, module: model.parent.name, summary, url }
      })
    writeFileSync(join(outputDirectory, 'names.json'), JSON.stringify(names))
  })
}
