export { ActorError, type ActorErrorCode } from './base/errors.ts'
export { type ActorRef, type AskOptions } from './refs/actor-ref.ts'
export { ActorSystem } from './runtime/system/create-system.ts'
export {
  // The type of `context.system`: without a name here, users' declaration files could not infer it.
  type ActorSystem as ActorSystemBase,
  type ActorSystemOptions,
  type Extension,
  type SystemMetrics,
} from './api/actor-system.ts'
export type { ActorContext, Askable, ReceiveTimeoutOptions } from './api/actor-context.ts'
export { type ActorFailed, ActorFailedEvents, type FailureDecision } from './api/actor-failed.ts'
export { askAgain, type AskAgainOptions } from './patterns/retry.ts'
export { type Behavior, type Next, type SpawnOptions } from './api/behavior.ts'
export {
  Behaviors,
  type LogFieldsOptions,
  type LogMessagesOptions,
  type OnMessage,
  type OnSignal,
  type Supervise,
} from './api/behaviors.ts'
export {
  CoordinatedShutdown,
  type PhaseReport,
  SHUTDOWN_PHASES,
  type ShutdownPhase,
  type ShutdownReason,
  type ShutdownTask,
  type ShutdownTurn,
} from './api/coordinated-shutdown.ts'
export {
  type DeadLetter,
  DeadLetterEvents,
  DeadLetters,
  type DropReason,
  SUPPRESS_DEAD_LETTER,
  SuppressedDeadLetterEvents,
  type UnhandledMessage,
  UnhandledMessageEvents,
} from './api/dead-letters.ts'
export { type AnyKind, type EventKind, eventKind, EventStream } from './api/event-stream.ts'
export type { HandlerForEachType } from './api/handlers.ts'
export { type Interceptor } from './api/interceptor.ts'
export { terminateOnSignals } from './process/terminate-on-signals.ts'
export {
  closeWithSystem,
  type CloseWithSystemOptions,
  type HttpResponse,
  type HttpServer,
  type UpgradedSocket,
  type UpgradeRequest,
} from './process/http-shutdown.ts'
export { type ErrorClass } from './api/behavior-kind.ts'
export { type Logger } from './base/logger.ts'
export { nodePlatform, type NodePlatformOptions } from './platform/node-platform.ts'
export type {
  Clock,
  Disk,
  Executor,
  Link,
  LinkHandlers,
  Listener,
  Network,
  Platform,
  Random,
  TimerService,
  TimerTask,
} from './platform/platform.ts'
export { request, type RequestOptions } from './patterns/request.ts'
export { retry, type RetryOptions } from './patterns/retry.ts'
export { type ActorSettings } from './api/settings.ts'
export type {
  ChildFailed,
  MessageAdaptionFailure,
  PostStop,
  PreRestart,
  Signal,
  Terminated,
} from './api/signal.ts'
export { type StashBuffer } from './api/stash.ts'
export { SupervisorStrategy } from './api/supervision.ts'
export type {
  BackoffOptions,
  BackoffStrategy,
  FailureLogLevel,
  RestartOptions,
  RestartStrategy,
  ResumeStrategy,
  StopStrategy,
} from './api/supervision.ts'
export { type TimerScheduler } from './api/timers.ts'
export type { Observer } from './api/observer.ts'
export type { AnyServiceKey, Deregistered, Listing, Registered } from './receptionist/messages.ts'
export { Receptionist } from './receptionist/receptionist.ts'
export { ReceptionistCommand, ServiceKey } from './receptionist/messages.ts'
export { type GroupRouterOptions } from './routing/group-router.ts'
export { type PoolRouterOptions } from './routing/pool-router.ts'
export { Routers } from './routing/routers.ts'
export { type Routee, type RoutingLogic } from './routing/routing-logic.ts'
export { type ConsistentHashingOptions, RoutingStrategy } from './routing/routing-strategy.ts'
export { type SpawnCommand, SpawnProtocol, type SpawnRequest } from './patterns/spawn-protocol.ts'
export { Topic, type TopicCommand, type TopicStats } from './patterns/topic.ts'
export {
  CircuitBreaker,
  type CircuitBreakerEvent,
  CircuitBreakerEvents,
  type CircuitBreakerMetrics,
  type CircuitBreakerSettings,
  type CircuitCall,
  type CircuitState,
} from './patterns/circuit-breaker.ts'
export { askWithStatus, StatusReply } from './patterns/status-reply.ts'
