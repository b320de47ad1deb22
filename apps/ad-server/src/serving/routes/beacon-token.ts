import { createHmac, hash, timingSafeEqual } from 'node:crypto'

export type BeaconEvent = 'impression' | 'click'

export interface ClickTarget {
  readonly creativeId: string
  /** The campaign's entity id, `advertiser|campaign`. */
  readonly campaignId: string
  readonly landingUrl: string
  /** The site that showed the ad. Absent in tokens from release 0.2.0. */
  readonly siteId?: string | undefined
}

export interface Beacon {
  readonly requestId: string
  readonly isExpired: boolean
  /** The clicked ad; undefined for an impression. */
  readonly target: ClickTarget | undefined
}

/**
 * Signs impression and click URLs, so that any node can verify them.
 *
 * A token is `issued.responseId.digests.mac.ad`. Each ad has a payload (its encoded `ClickTarget`) and a digest (the
 * payload's hash). One HMAC-SHA256 covers the digests of all ads in a response. An impression token ends with the
 * HMAC's first half and the ad's digest. A click token ends with the second half and the ad's payload.
 */
export class BeaconTokens {
  readonly #mac: (text: string) => string

  constructor(secret: string) {
    this.#mac = hmacSha256(
      createHmac('sha256', secret).update('ad beacon tokens, version 2').digest('hex'),
    )
  }

  /**
   * Signs one response, and returns its impression and click tokens without the final `ad` field, which the caller
   * appends for each ad. `digests` concatenates the ads' digests from `describeAd`.
   */
  sign(responseId: string, digests: string, now: number): Record<BeaconEvent, string> {
    const signed = `${Math.floor(now / 1_000)}.${responseId}.${digests}`
    const mac = this.#mac(signed)
    return {
      impression: `${signed}.${half('impression', mac)}.`,
      click: `${signed}.${half('click', mac)}.`,
    }
  }

  /** Decodes a token. Returns undefined unless this cluster signed it for this event. */
  verify(event: BeaconEvent, token: string, now: number): Beacon | undefined {
    const match = /^((\d+)\.([\w.~-]+)\.([\w-]+))\.([\w-]{21})\.([\w-]+)$/.exec(token)
    if (match === null) return undefined
    const [, signed = '', issued, responseId, digests = '', mac = '', ad = ''] = match
    if (!timingSafeEqual(Buffer.from(mac), Buffer.from(half(event, this.#mac(signed)))))
      return undefined
    const digest = event === 'click' ? digestOf(ad) : ad
    const position = digests.indexOf(digest) / DIGEST_LENGTH
    if (digest.length !== DIGEST_LENGTH || !Number.isInteger(position)) return undefined
    return {
      // `join` copies `responseId`. A concatenated string would instead reference the whole request URL, and keep it in
      // memory.
      requestId: [responseId, position].join('.'),
      isExpired: Math.abs(now - Number(issued) * 1_000) > TOKEN_TTL_MS,
      target: event === 'click' ? targetOf(ad) : undefined,
    }
  }
}

/**
 * Returns an HMAC-SHA256 function (RFC 2104) with base64url output. The key's 64 hex digits are used as text. Faster
 * than `createHmac`, which allocates a native object per call.
 */
export function hmacSha256(hexKey: string): (text: string) => string {
  const padded = (pad: number): Buffer => Buffer.from(Buffer.from(hexKey).map((byte) => byte ^ pad))
  const inner = padded(0x36).toString()
  const outer = Buffer.concat([padded(0x5c), Buffer.alloc(32)])
  return (text) => {
    outer.write(hash('sha256', inner + text, 'binary'), 64, 'binary')
    return hash('sha256', outer, 'base64url')
  }
}

/** Returns the token parts that are constant for a creative and site. */
export function describeAd({ creativeId, campaignId, landingUrl, siteId }: ClickTarget): {
  payload: string
  digest: string
} {
  const fields = [creativeId, campaignId, landingUrl, ...(siteId === undefined ? [] : [siteId])]
  const payload = Buffer.from(fields.join('\n')).toString('base64url')
  return { payload, digest: digestOf(payload) }
}

function targetOf(payload: string): ClickTarget {
  const [creativeId = '', campaignId = '', landingUrl = '', siteId] = Buffer.from(
    payload,
    'base64url',
  )
    .toString()
    .split('\n')
  return { creativeId, campaignId, landingUrl, ...(siteId !== undefined && { siteId }) }
}

function digestOf(payload: string): string {
  return hash('sha256', payload, 'base64url').slice(0, DIGEST_LENGTH)
}

/** Returns the 126-bit half of the MAC that signs `event`. */
function half(event: BeaconEvent, mac: string): string {
  return event === 'impression' ? mac.slice(0, 21) : mac.slice(21, 42)
}

/** How long a beacon is counted after its token was issued. */
export const TOKEN_TTL_MS = 180_000
/** An ad digest's length in base64url characters (120 bits). */
const DIGEST_LENGTH = 20
