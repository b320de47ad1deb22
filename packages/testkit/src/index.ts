export { ActorTestKit, type ActorTestKitOptions } from './actor-test-kit.ts'
export { BehaviorTestKit, type BehaviorTestKitOptions } from './behavior/behavior-test-kit.ts'
export { type EffectPattern } from './behavior/effect-expectations.ts'
export type {
  AllTimersCancelled,
  AskInitiated,
  Effect,
  EffectOf,
  EffectType,
  Failed,
  Fires,
  MessageAdapterCreated,
  PipeToSelfInitiated,
  ReceiveTimeoutCancelled,
  ReceiveTimeoutSet,
  Scheduled,
  Spawned,
  SpawnedAnonymous,
  SpawnedChild,
  StashCleared,
  Stashed,
  Stopped,
  TimerCancelled,
  TimerMode,
  TimerScheduled,
  Unstashed,
  Unwatched,
  Watched,
  WatchedWith,
} from './behavior/effects.ts'
export { TestInbox } from './behavior/test-inbox.ts'
export { CapturedLogs, type LogLevel, type LogRecord } from './captured-logs.ts'
export type { Duration } from './duration.ts'
export { TestKitError, type TestKitErrorCode } from './errors.ts'
export { type LogExpectation } from './captured-logs.ts'
export { HeapTimers } from './heap-timers.ts'
export {
  ManualClock,
  type ManualPlatform,
  manualPlatform,
  type ManualPlatformOptions,
  type Silent,
} from './manual-clock.ts'
export { MemoryDisk } from './memory-disk.ts'
export { checkSerialization } from './serialization.ts'
export { type AwaitOptions, type Fishing, TestProbe, type TimeFrame } from './test-probe.ts'
