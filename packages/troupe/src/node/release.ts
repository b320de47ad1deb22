import type { Cluster } from '@troupe/cluster'
import { defaultClusterSettings } from '@troupe/cluster/spi'

export function releaseOf({ selfMember }: Cluster): { appVersion?: string } {
  const appVersion = selfMember?.appVersion
  return appVersion && appVersion !== defaultClusterSettings.appVersion ? { appVersion } : {}
}
