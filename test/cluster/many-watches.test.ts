import { type ActorRef, Behaviors } from 'troupe/actor'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it } from 'vitest'

it(
  "a watcher of 4,500 remote actors gets each actor's last message before that actor's Terminated signal",
  { tags: 'long' },
  async () => {
    await using t = await TestCluster.start({ nodes: 2 })
    const [a, b] = t.nodes
    const nameOf = ({ path }: ActorRef<never>) => path.slice(path.lastIndexOf('/'))
    const session = Behaviors.receive<ActorRef<string>>((replyTo, { self }) => {
      replyTo.tell(nameOf(self))
      return Behaviors.stopped
    })
    const sessions = Array.from({ length: 4_500 }, (_, n) =>
      a.refFor(b, a.system.systemActorOf(session, `session-${n}`)),
    )
    const saidGoodbye = new Set<string>()
    let endedInOrder = 0
    const lobby = Behaviors.setup<string>((context) => {
      for (const each of sessions) {
        context.watch(each)
        each.tell(context.self)
      }
      return Behaviors.receive(
        (name) => (saidGoodbye.add(name), Behaviors.same),
        (signal) => {
          if (signal.type === 'Terminated' && saidGoodbye.has(nameOf(signal.ref))) endedInOrder++
          return Behaviors.same
        },
      )
    })
    b.system.systemActorOf(lobby, 'lobby')
    await t.clock.advance('1s')
    expect(endedInOrder).toBe(4_500)
  },
)
