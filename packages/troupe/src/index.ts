export {
  type App,
  type AppNode,
  type Client,
  defineApp,
  type Entities,
  type EntityClient,
  type HttpListener,
  type ListQuery,
  type NodeContext,
  type RequiredDeps,
  type ShardedType,
} from './app.ts'
export { type StoreLeases, storeLeases } from './coordination/lease-store.ts'
export type { Duration } from './duration.ts'
export type { EdgeAccess, EdgeCredentials, EdgeOptions, EdgeView } from './edge/server/options.ts'
export { serveEdge } from './edge/server/websocket-server.ts'
export {
  type CallOptions,
  type Entity,
  entity,
  type EntityOptions,
  type Handle,
  type MethodTable,
  type ReminderOptions,
  type Self,
  type Sender,
} from './entity.ts'
export { TroupeError, type TroupeErrorCode, UserError } from './errors.ts'
export { start, type StartOptions } from './start.ts'
