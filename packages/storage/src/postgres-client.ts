import { readFileSync, statSync } from 'node:fs'
import { reasonOf } from '@troupe/actor/spi'
import { decodeText } from '@troupe/actor/text'
import { enforceLoginRules, type LoggingIn, loginRules, type LoginRules } from './postgres-login.ts'

/** The part of `pg.Client` that logs in and out. */
export type PostgresClientClass = new (config: object) => {
  password?: string | undefined
  connect(callback: (error: Error) => void): unknown
  end(callback: () => void): unknown
}

/**
 * Creates a subclass of `pg.Client` that connects to `url`, and supports extra parameters: `password_file=FILE`,
 * `sslrootcert=system`, `channel_binding` and `require_auth`. Throws for a security parameter that it cannot honor.
 */
export function postgresClientClass<Class extends PostgresClientClass>(
  Client: Class,
  url: string,
): Class {
  const { connectionString, passwordFile, rules } = parse(url)
  return class extends (Client as PostgresClientClass) {
    constructor(config: object) {
      super({ ...config, connectionString })
      enforceLoginRules(this as unknown as LoggingIn, rules)
    }

    // The driver's `password` callback is unsuitable: a URL overrides it, and if it throws, the connection stays open.
    override connect(callback?: (error: Error) => void): unknown {
      try {
        if (passwordFile) this.password = readPassword(passwordFile)
      } catch (cause) {
        const error = new Error(
          `cannot use the password file ${passwordFile}: ${reasonOf(cause)}; --store-password-file must name a readable file with only the password`,
        )
        return callback === undefined ? Promise.reject(error) : process.nextTick(callback, error)
      }
      return super.connect(callback as (error: Error) => void)
    }

    // After its goodbye the driver waits for the server to close, so a silent server would keep the process alive.
    override end(callback?: () => void): unknown {
      const { stream } = (this as unknown as LoggingIn).connection
      stream.once('finish', () => stream.destroy())
      return super.end(callback as () => void)
    }
  } as PostgresClientClass as Class
}

/**
 * Handles the extra parameters without normalizing the rest of the URL, because the driver accepts more than `URL`
 * does.
 */
function parse(url: string): {
  readonly connectionString: string
  readonly passwordFile: string | undefined
  readonly rules: LoginRules
} {
  const [, address = url, query = ''] = /^([^?#]*)\?([^#]*)/.exec(url) ?? []
  // As in the driver, the last of a repeated parameter counts.
  const parameters = Object.fromEntries(new URLSearchParams(query))
  const { password_file: passwordFile, sslrootcert, sslmode } = parameters
  const rules = loginRules(parameters)
  if (sslrootcert !== 'system') return { connectionString: url, passwordFile, rules }
  // Anyone can get a certificate from a public authority, so only the host name identifies the server.
  if (sslmode !== undefined && sslmode !== 'verify-full')
    throw new Error(
      'sslrootcert=system needs sslmode=verify-full; change sslmode in the URL, or remove it',
    )
  return {
    connectionString: `${address}?${query}&sslrootcert=&sslmode=verify-full`,
    passwordFile,
    rules,
  }
}

/**
 * Reads the password synchronously, as the driver reads certificates, so that a login does not wait for the thread
 * pool.
 */
function readPassword(file: string): string {
  const stats = statSync(file)
  // A pipe could block the thread, and cannot be read twice.
  if (!stats.isFile()) throw new Error('it is not a regular file')
  if (stats.size > BYTES_MAX) throw new Error(`it is larger than ${BYTES_MAX} bytes`)
  const text = decodeText(readFileSync(file), 'it')
  const [password, ...others] = text.split(/[\r\n]/).filter((line) => line.trim() !== '')
  if (password === undefined) throw new Error('it is empty')
  if (others.length > 0 || password.includes('\0')) throw new Error('it is not one line of text')
  return password
}

const BYTES_MAX = 65_536
