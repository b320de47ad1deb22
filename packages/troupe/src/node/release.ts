import { type Cluster, defaultClusterSettings } from '@troupe/cluster'

/** Returns the `appVersion` field for logs and reports, or `{}` if it is not set. */
export function releaseOf({ selfMember }: Cluster): { appVersion?: string } {
  const appVersion = selfMember?.appVersion
  return appVersion && appVersion !== defaultClusterSettings.appVersion ? { appVersion } : {}
}
