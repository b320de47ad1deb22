import { type Cluster, defaultClusterSettings } from '@troupe/cluster'

export function releaseOf({ selfMember }: Cluster): { appVersion?: string } {
  const appVersion = selfMember?.appVersion
  return appVersion && appVersion !== defaultClusterSettings.appVersion ? { appVersion } : {}
}
