export { type Arbiter } from './arbiter/roster.ts'
export { Cluster } from './cluster.ts'
export { type ClusterEvent, type ClusterState } from './cluster-events.ts'
export { ClusterError, type ClusterErrorCode } from './errors.ts'
export { type Lease } from './lease.ts'
export { type DowningReport } from './downing/report.ts'
export { type DowningSettings, type DowningStrategy } from './downing/settings.ts'
export { type DowningRule, type DowningVerdict } from './downing/strategies.ts'
export { type Member, type MemberStatus } from './membership/member.ts'
export { type InitialState } from './membership/subscribers.ts'
export { type UniqueAddress } from './node-address.ts'
export { type LinkMetrics } from './links/link-counters.ts'
export { type ClusterSettings, localClusterSettings } from './settings.ts'
export { type AssociationSnapshot } from './remote/association.ts'
export { type LinkEvent, LinkEvents } from './links/link-events.ts'
export { type LinkSettings } from './links/link-settings.ts'
export {
  type MessageCodec,
  type MessageType,
  type StandardIssue,
  type StandardResult,
  type StandardSchema,
} from './serialization/message-types.ts'
export { type SecuritySettings, type TlsSettings } from './security-settings.ts'
export { type StreamName } from './links/protocol.ts'
export { type StreamSnapshot } from './links/outbound-stream.ts'
export { ClusterSingleton, type SingletonOptions } from './singleton/cluster-singleton.ts'
export { type BootstrapOptions, bootstrapSeeds } from './discovery/bootstrap.ts'
export { Discovery } from './discovery/discovery.ts'
export {
  dnsDiscovery,
  type DnsDiscoveryOptions,
  type NameServers,
} from './discovery/dns-transport.ts'
export { type HealthCheck } from './management/health.ts'
export {
  type Management,
  type ManagementOptions,
  startManagement,
} from './management/http-management.ts'
