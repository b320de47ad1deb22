import { realTime, type ScenarioOrigin } from './scenario-clock.ts'
import type { PacingSettings } from './serving/pacing.ts'
import type { CatalogData } from './admin/catalog/catalog-data.ts'

export interface Settings {
  /** Default: one that the cluster generates, stores and logs. */
  readonly adminToken?: string | undefined
  /** Imported when the node starts. */
  readonly catalog?: CatalogData | undefined
  /** The simulator's catalog replaces the stored one at each start. */
  readonly isSimulated?: boolean
  readonly origin: ScenarioOrigin
  readonly pacing?: PacingSettings
}

/** From `AD_ADMIN_TOKEN` and `AD_CATALOG`. Only the traffic simulator sets `AD_CLOCK`. */
export async function readSettings(): Promise<Settings> {
  const { AD_ADMIN_TOKEN: token, AD_CATALOG: file, AD_CLOCK: clock } = process.env
  return {
    adminToken: token?.trim() || undefined,
    catalog: file
      ? await (await import('./admin/catalog/catalog-file.ts')).readCatalog(file)
      : undefined,
    isSimulated: Boolean(clock),
    origin: clock ? (JSON.parse(clock) as ScenarioOrigin) : realTime,
  }
}
