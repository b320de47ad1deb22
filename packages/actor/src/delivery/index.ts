/** Reliable delivery with flow control between local or remote actors. See docs/runtime/delivery.md. */
export { ConsumerController, type ConsumerControllerOptions } from './consumer-controller.ts'
export { type DurableProducerQueue } from './durable-producer-queue.ts'
export { DiskProducerQueue, type DiskProducerQueueOptions } from './disk-producer-queue.ts'
export { type Chunking, jsonCodec, type MessageCodec } from './message-codec.ts'
export type {
  Confirmed,
  ConsumerControllerCommand,
  Delivery,
  MessageWithConfirmation,
  RegisterConsumer,
  Request,
  RequestNext,
  Sequenced,
  SequencedChunk,
  SequencedMessage,
} from './messages.ts'
export { ProducerController, type ProducerControllerCommand } from './producer-controller.ts'
export type { ProducerControllerOptions } from './producer-driver.ts'
export type { Entry, Payload, Restored } from './producer-window.ts'
export { type ConsumerControllerSettings, type ProducerControllerSettings } from './settings.ts'
export {
  type Workers,
  type WorkerSource,
  type WorkerStats,
  type WorkPullingCommand,
  WorkPullingProducerController,
} from './work-pulling-producer-controller.ts'
