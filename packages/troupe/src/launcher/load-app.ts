import { pathToFileURL } from 'node:url'
import { type App, checkApp } from '../app.ts'
import { TroupeError } from '../errors.ts'

/** The default export of a JavaScript file. `source` names it in errors. */
export async function loadApp(file: string, source: string): Promise<App> {
  process.setSourceMapsEnabled(true)
  const { default: app } = (await import(pathToFileURL(file).href)) as { default?: unknown }
  if (typeof app !== 'object' || app === null || !('entities' in app)) {
    throw new TroupeError(
      'START_FAILED',
      `${source} has no default export that is an app; add: export default defineApp({ name, entities })`,
    )
  }
  checkApp(app)
  return app
}
