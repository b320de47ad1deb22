/** A node in a worker thread. It answers questions, and stands still for as long as it is told to. */
import { threadId, workerData } from 'node:worker_threads'
import { type ActorRef, ActorSystem, Behaviors, Receptionist, ServiceKey } from '@troupe/actor'
import { Cluster, type ClusterSettings, localClusterSettings } from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'

export interface Question {
  readonly text: string
  readonly padding?: string
  readonly sleepMs?: number
  readonly replyTo?: ActorRef<Answer>
}
export interface Answer {
  readonly text: string
  readonly thread: number
}
const Respondents = ServiceKey.create<Question>('respondents')

const system = ActorSystem.create(Behaviors.empty, 'test', { logger: new CapturedLogs().logger })
await Cluster.start(system, {
  ...localClusterSettings(),
  ...(workerData as Partial<ClusterSettings>),
  transport: 'local',
})
const respondent = system.systemActorOf<Question>(
  Behaviors.receive(({ text, sleepMs, replyTo }) => {
    if (sleepMs !== undefined) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, sleepMs)
    }
    replyTo?.tell({ text, thread: threadId })
    return Behaviors.same
  }),
  'respondent',
)
Receptionist.get(system).register(Respondents, respondent)
