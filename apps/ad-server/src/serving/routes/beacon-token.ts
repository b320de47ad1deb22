import { createHmac, hash, timingSafeEqual } from 'node:crypto'

export type BeaconEvent = 'impression' | 'click'

/** What a click is about. */
export interface ClickTarget {
  readonly creativeId: string
  /** The id of the campaign's entity. */
  readonly campaignId: string
  readonly landingUrl: string
  /** Absent in a token of release 0.2.0, whose nodes ignore it. */
  readonly siteId?: string | undefined
}

export interface Beacon {
  /** Identifies the impression. */
  readonly requestId: string
  readonly isExpired: boolean
  /** Only in a click. */
  readonly target: ClickTarget | undefined
}

/**
 * Signs impression and click URLs, so that any node can accept them.
 *
 * A token is `issued.responseId.digests.mac.ad`. One HMAC-SHA256 covers the digests of all ads in a
 * response; its first half signs their impressions and its second half their clicks. `ad` selects one:
 * its digest in an impression, and its payload in a click.
 */
export class BeaconTokens {
  readonly #mac: (text: string) => string

  constructor(secret: string) {
    this.#mac = hmacSha256(
      createHmac('sha256', secret).update('ad beacon tokens, version 2').digest('hex'),
    )
  }

  /** The tokens of one response, without the final `ad`. `digests` are those of `describeAd`, concatenated. */
  sign(responseId: string, digests: string, now: number): Record<BeaconEvent, string> {
    const signed = `${Math.floor(now / 1_000)}.${responseId}.${digests}`
    const mac = this.#mac(signed)
    return {
      impression: `${signed}.${half('impression', mac)}.`,
      click: `${signed}.${half('click', mac)}.`,
    }
  }

  /** Undefined unless this cluster signed the token for this event. */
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
      // A join makes a new string. A concatenation would keep the whole URL in memory with the id.
      requestId: [responseId, position].join('.'),
      isExpired: Math.abs(now - Number(issued) * 1_000) > TOKEN_TTL_MS,
      target: event === 'click' ? targetOf(ad) : undefined,
    }
  }
}

/**
 * HMAC (RFC 2104) for a key of 64 hex digits, in base64url. It equals `createHmac`, which allocates a
 * native object for each call and is slower.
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

/** The parts of a token that are the same for every impression of a creative. */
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

/** 126 bits. */
function half(event: BeaconEvent, mac: string): string {
  return event === 'impression' ? mac.slice(0, 21) : mac.slice(21, 42)
}

/** How long a beacon counts. */
export const TOKEN_TTL_MS = 180_000
/** 120 bits. */
const DIGEST_LENGTH = 20
