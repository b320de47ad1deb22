/**
 * Prevents two clusters from using one folder, and two processes one node slot. The locks are local sockets, so they end with their process and cannot
 * go stale as a pid file does.
 */
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, realpathSync, rmSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TroupeError } from '../../errors.ts'

/**
 * The kind of lock holder. `launcher` is one launcher or one `troupe import`; `nodes` is a group of nodes that share
 * the folder.
 */
type User = 'launcher' | 'nodes'

/**
 * Locks the folder, and returns the unlock function. Rejects with START_FAILED if the folder is unusable or another
 * cluster uses it.
 */
export async function lockFolder(folder: string, user: User): Promise<() => void> {
  const flag = user === 'launcher' ? '--data' : '--store'
  try {
    mkdirSync(folder, { recursive: true })
  } catch (cause) {
    const message = `cannot use ${folder} as data folder: ${(cause as Error).message}; choose another with ${flag}`
    throw new TroupeError('START_FAILED', message, { cause })
  }
  const path = pathOf(folder, user)
  const lock = createServer((socket) => socket.destroy()).unref()
  const acquire = async (): Promise<void> => {
    if (PREFIX === undefined && !(await isHeld(path))) rmSync(path, { force: true })
    await once(lock.listen({ path, exclusive: true }), 'listening')
  }
  await acquire().catch(() => {})
  // One node holds the lock for its whole cluster. The other nodes keep retrying, in case the holder stops.
  const takeOver = setInterval(
    () => void (lock.listening || acquire().catch(() => {})),
    1_000,
  ).unref()
  const release = (): void => {
    clearInterval(takeOver)
    lock.close()
  }
  const rival = pathOf(folder, user === 'launcher' ? 'nodes' : 'launcher')
  if ((user === 'nodes' || lock.listening) && !(await isHeld(rival))) return release
  release()
  throw new TroupeError(
    'START_FAILED',
    `the data folder ${folder} is in use by another local cluster; stop it, or choose another folder with ${flag}`,
  )
}

/** Marks a node slot as used by this process, even while it is paused. Returns the function that frees it. */
export function holdSlot(folder: string, slot: string): () => void {
  const path = pathOf(folder, 'slot', slot)
  if (PREFIX === undefined) rmSync(path, { force: true })
  // Without the mark, the lock of the slot's file still keeps a second process out.
  const mark = createServer((socket) => socket.destroy()).on('error', () => {})
  mark.listen({ path, exclusive: true }).unref()
  return () => void mark.close()
}

/** Lists the node slots that a live process holds, whether or not it is still a member. */
export async function heldSlotsIn(folder: string): Promise<string[]> {
  const { slotsIn } = await import('../transfer/key-files.ts')
  const slots = slotsIn(folder)
  const areHeld = await Promise.all(slots.map((slot) => isHeld(pathOf(folder, 'slot', slot))))
  return slots.filter((_, i) => areHeld[i])
}

function pathOf(folder: string, user: User | 'slot', slot: string = ''): string {
  // Only `realpathSync.native` normalizes letter case on Windows and macOS.
  const subject = join(realpathSync.native(folder), encodeURIComponent(slot))
  const hash = createHash('sha256').update(subject).digest('hex').slice(0, 16)
  const name = `troupe-${user}-${hash}`
  return PREFIX === undefined ? join(tmpdir(), name) : PREFIX + name
}

function isHeld(path: string): Promise<boolean> {
  const socket = connect(path)
  return once(socket, 'connect')
    .then(
      () => true,
      // A paused holder accepts no connection, so its backlog can be full.
      ({ code }: NodeJS.ErrnoException) => code === 'EAGAIN',
    )
    .finally(() => socket.destroy())
}

/** The prefix that names a local socket without creating a file. Only Linux and Windows have one. */
const PREFIX =
  process.platform === 'linux' ? '\0' : process.platform === 'win32' ? '\\\\.\\pipe\\' : undefined
