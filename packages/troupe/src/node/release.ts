import { type Cluster, defaultClusterSettings } from '@troupe/cluster'

/** The field that names a node's release in logs and reports. Empty if `appVersion` is not set. */
export function releaseOf({ selfMember }: Cluster): { appVersion?: string } {
  const appVersion = selfMember?.appVersion
  return appVersion && appVersion !== defaultClusterSettings.appVersion ? { appVersion } : {}
}
