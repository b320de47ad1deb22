/** Reliable delivery with flow control to entities, wherever they live: see docs/runtime/delivery.md. */
export type {
  Addressed,
  Deliver,
  Deliverable,
  Dispatch,
  EntityRequestNext,
  Receipt,
  Reminder,
} from './messages.ts'
export { type ShardingProducerSettings } from './settings.ts'
export { type Delivered, ShardingConsumerController } from './sharding-consumer-controller.ts'
export {
  ShardingProducerController,
  type ShardingProducerCommand,
  type ShardingProducerOptions,
} from './sharding-producer-controller.ts'
