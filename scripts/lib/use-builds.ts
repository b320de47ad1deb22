import { existsSync } from 'node:fs'
import type { Plugin } from 'vitest/config'

const SOURCE = /(\/(?:packages|apps)\/[^/]+)\/src\/(.+)\.ts$/
const BUILT = /\/(?:packages|apps)\/[^/]+\/dist\//

/**
 * Has Node.js load the packages and apps from their `dist` folders, which is faster than Vitest's own loading.
 * An import of a source file by its path gets the built file too, so that no module is loaded twice.
 */
export function useBuilds(): Plugin {
  return {
    name: 'use-builds',
    enforce: 'pre',
    config: () => ({ test: { server: { deps: { external: [BUILT] } } } }),
    async resolveId(source, importer, options) {
      const resolved = await this.resolve(source, importer, options)
      const built = resolved?.id.replace(SOURCE, '$1/dist/$2.js')
      return built !== undefined && BUILT.test(built) && existsSync(built) ? built : resolved
    },
  }
}
