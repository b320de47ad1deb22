import type { JSX } from 'preact'
import type { ClusterReport } from '../src/client/node-reports.ts'
import { timeText } from './api.ts'
import { Card, Table } from './parts.tsx'
import { linkTo } from './timeline.tsx'

export function DeadLetters({ cluster }: { cluster: ClusterReport }): JSX.Element {
  const rows = cluster.nodes.flatMap(
    ({ name, answer }) =>
      answer?.deadLetters.map(({ reason, count, latest, latestAt }) => [
        <code>{reason}</code>,
        name,
        count,
        explain(reason),
        <>
          {latestAt !== undefined && `${timeText(latestAt)} `}
          {latest}
          {cluster.isDev && (
            <div>
              <a href={linkTo({ dropped: reason })}>Show in the timeline</a>
            </div>
          )}
        </>,
      ]) ?? [],
  )
  return (
    <Card title="Dead letters">
      <p class="muted">
        A dead letter is a message that was not delivered. Method calls, sends and reminders are
        retried; a plain tell is not.
      </p>
      <Table
        head={['Reason', 'Node', 'Count', 'Meaning', 'Latest']}
        rows={rows}
        empty="None on the nodes that reply."
      />
    </Card>
  )
}

function explain(reason: string): string {
  const found = Object.entries(MEANINGS).find(([reasons]) => reasons.split(' ').includes(reason))
  return found?.[1] ?? "Search the node's log and the troubleshooting page for this reason."
}

const MEANINGS: Readonly<Record<string, string>> = {
  'ActorStopped NoSuchActor':
    'The recipient had stopped. If that is unexpected, look for its failure in the log.',
  LateReply:
    'The caller had timed out, or already had a reply to a repeated call. Look for a slow method or store.',
  MailboxFull:
    'The recipient is overloaded. Slow the callers down, spread the work, or raise mailboxCapacity.',
  'ShardBufferFull SingletonBufferFull':
    'Too many messages waited for an owner during a failover or rebalance.',
  LinkQueueFull:
    'Messages were sent faster than the link carries them, or the other node is not reading. Apply backpressure.',
  'LinkClosed LinkBroken Expired':
    'The link to another node was down. Expected during a crash or partition.',
  'NodeRemoved NodeRestarted':
    'The target node had been removed or restarted. Expected after a crash.',
  'NodeLeftCluster SystemTerminated': 'This node was shutting down, or had been evicted.',
  NodeStalled: 'This node was paused or cut off, and could not confirm that it is still a member.',
  MessageTooLarge: 'The message exceeds messageBytesMax. Split it.',
  NotSerializable: 'The message holds a value that cannot cross nodes. The log names the field.',
  'InvalidMessage UnknownMessageType Undecodable':
    'This node could not validate or decode the message. Compare the versions of the nodes.',
  'UnknownProtocol EntityTypeNotStarted':
    'This node had not started that service or entity type. Expected briefly during a start or rolling deploy.',
  ShardCountDiffers: 'The nodes disagree on the shards setting. Make it equal and restart.',
  'ShardRegionStopped ServiceFailed': 'A part of the runtime failed. The log has the cause.',
  StateNotLoaded: 'The entity could not load its state. Check the store.',
  'StashFull StashCleared': "An actor's stash overflowed or was cleared.",
  'NoRoutees NoSubscribers': 'No actor was registered for the router or topic.',
  'UndefinedMessage AdaptedToNothing': 'The sender or a message adapter produced undefined.',
}
