// Built-in modules are loaded at run time, so that browser bundles need no configuration.
import type { FileHandle } from 'node:fs/promises'
import type { EdgeStorage } from './storage.ts'

/**
 * Opens an edge storage that keeps each record in an atomically replaced file. The file's inode number and creation
 * time are appended to its content, to detect copies and restored backups.
 */
export async function folderStorage(path: string): Promise<EdgeStorage> {
  const fs = process.getBuiltinModule('node:fs/promises')
  await fs.mkdir(path, { recursive: true })
  const folder = await fs.realpath(path)
  const withFile = async <T>(
    name: string,
    flags: string,
    use: (file: FileHandle) => Promise<T>,
  ): Promise<T> => {
    const file = await fs.open(name, flags, 0o600)
    try {
      return await use(file)
    } finally {
      await file.close()
    }
  }
  return {
    close: await lock(folder),
    async update(record, change) {
      const name = `${folder}/${record}`
      const [stored, isCopy] = await withFile(name, 'r', async (file) => {
        const [bytes, identity] = [await file.readFile(), await identityOf(file)]
        return [
          bytes.subarray(0, -identity.length),
          !isSameFile(bytes.subarray(-identity.length), identity),
        ] as const
      }).catch((error: NodeJS.ErrnoException) =>
        error.code === 'ENOENT' ? [] : Promise.reject(error),
      )
      const changed = change(stored, isCopy)
      if (changed === undefined) return
      if (stored === undefined) await fs.mkdir(folder, { recursive: true })
      await withFile(`${name}.tmp`, 'w', async (file) => {
        await file.appendFile(changed)
        await file.appendFile(await identityOf(file))
        await file.sync()
      })
      await fs.rename(`${name}.tmp`, name)
      if (process.platform !== 'win32') await withFile(folder, 'r', (file) => file.sync())
    },
  }
}

async function identityOf(file: FileHandle): Promise<Uint8Array> {
  const { ino, birthtimeNs } = await file.stat({ bigint: true })
  return new Uint8Array(BigUint64Array.of(ino, birthtimeNs).buffer)
}

function isSameFile(stored: Uint8Array, identity: Uint8Array): boolean {
  const [ino = 0n] = new BigInt64Array(identity.buffer)
  // On NTFS, compare only the file id, whose top 16 bits are a reuse count. Creation times are unreliable there: a
  // renamed file may inherit the replaced file's time ("tunneling").
  const countsReuse = process.platform === 'win32' && ino >> 48n > 0n
  return identity.subarray(0, countsReuse ? 8 : 16).every((byte, i) => byte === stored[i])
}

/**
 * Locks the folder by listening on a local socket, so that the lock ends even if the process is killed. Returns the
 * unlock function.
 */
async function lock(folder: string): Promise<() => Promise<void>> {
  const net = process.getBuiltinModule('node:net')
  const events = process.getBuiltinModule('node:events')
  const hash = process.getBuiltinModule('node:crypto').createHash('sha256').update(folder)
  const prefix = ({ linux: '\0', win32: '\\\\.\\pipe\\' } as Record<string, string>)[
    process.platform
  ]
  const path = `${prefix ?? '/tmp/'}troupe-edge-${hash.digest('hex').slice(0, 16)}`
  if (prefix === undefined)
    await events
      .once(net.connect(path).end(), 'connect')
      .catch(() => process.getBuiltinModule('node:fs').rmSync(path, { force: true }))
  const server = net.createServer((socket) => socket.destroy()).unref()
  await events
    .once(server.listen({ path, exclusive: true }), 'listening')
    .catch((error: NodeJS.ErrnoException) => {
      throw error.code === 'EADDRINUSE'
        ? new Error('another client has it open; close that one, or use another folder')
        : error
    })
  return () => new Promise((resolve) => server.close(() => resolve()))
}
