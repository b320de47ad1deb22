import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'vitest'
import { freePorts } from './real-nodes.ts'

const NGINX = '/usr/sbin/nginx'
export const hasNginx = existsSync(NGINX)

/** An nginx on loopback. `locations` is the inside of its server block. */
export async function startNginx(locations: string) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-nginx-'))
  const port = (await freePorts(1))[0]!
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path ${name};`)
    .join(' ')
  writeFileSync(
    join(folder, 'conf'),
    `daemon off; master_process off; pid pid; error_log log; events {}
    http { access_log off; ${paths} server { listen 127.0.0.1:${port}; location = /up { return 204; } ${locations} } }`,
  )
  const child = spawn(NGINX, ['-e', 'log', '-p', folder, '-c', 'conf'], { stdio: 'inherit' })
  const closed = once(child, 'close')
  const url = `http://127.0.0.1:${port}`
  await expect.poll(async () => (await fetch(`${url}/up`)).status, { timeout: 30_000 }).toBe(204)
  return {
    url,
    async [Symbol.asyncDispose]() {
      child.kill()
      await closed
      rmSync(folder, { recursive: true })
    },
  }
}
