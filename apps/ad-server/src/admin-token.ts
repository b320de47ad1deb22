import { AdServerError } from './errors.ts'

/** Returns the token of the flag, or else of `AD_ADMIN_TOKEN`, if there is one. Throws NODE_FAILED if it is too short. */
export function readAdminToken(flag?: string): string | undefined {
  const token = (flag ?? process.env['AD_ADMIN_TOKEN'])?.trim() || undefined
  if (token === undefined || token.length >= LENGTH_MIN) return token
  throw new AdServerError(
    'NODE_FAILED',
    `--admin-token (AD_ADMIN_TOKEN) must have at least ${LENGTH_MIN} characters; generate one with: openssl rand -hex 32`,
  )
}

const LENGTH_MIN = 16
