import type { ServeView } from '../../shared/serve-view.ts'
import type { AdRequest, ServedAd } from '../serve-path.ts'
import type { TableCreative } from '../table/serve-table.ts'
import { type BeaconTokens, describeAd } from './beacon-token.ts'

/** The body of a 200 from `/v1/serve`: one ad or null for each slot, in the order of the request. */
export interface ServeAnswer {
  readonly site: string
  readonly ads: readonly (AdInAnswer | null)[]
}

/** One ad in a response. `cpmMicros` is the clearing price. */
export type AdInAnswer = Record<'slot' | 'impUrl' | 'clickUrl', string> &
  Pick<
    ServeView,
    'campaignId' | 'creativeId' | 'version' | 'assetUrl' | 'mime' | 'width' | 'height' | 'cpmMicros'
  >

/** Serializes a `ServeAnswer` as ASCII JSON, caching each creative's serialized fields. */
export class AdAnswers {
  readonly #tokens: BeaconTokens
  readonly #prepared = new WeakMap<TableCreative, Prepared>()

  constructor(tokens: BeaconTokens) {
    this.#tokens = tokens
  }

  body({ site, slots }: AdRequest, ads: readonly (ServedAd | undefined)[], now: number): string {
    const parts = ads.map((ad) => ad && this.#prepare(ad, site))
    const digests = parts.reduce((all, part) => all + (part?.digest ?? ''), '')
    const { impression, click } = this.#tokens.sign(
      (ads.find(Boolean) as ServedAd).requestId,
      digests,
      now,
    )
    // Concatenate as few strings as possible: each adds a V8 rope node that the socket write must flatten.
    let body = `{"site":${asciiString(site)},"ads":[`
    for (let i = 0; i < ads.length; i++) {
      const ad = ads[i]
      const part = parts[i]
      if (i > 0) body += ','
      body +=
        ad && part
          ? `{"slot":${asciiString(slots[i] as string)}${part.ids}${ad.version}${part.asset}${impression}${part.afterImpression}${click}${part.afterClick}${ad.clearingCpmMicros}}`
          : 'null'
    }
    return `${body}]}`
  }

  #prepare({ creative: ad, site }: ServedAd, siteId: string): Part {
    let prepared = this.#prepared.get(ad)
    let part = prepared?.sites.get(site)
    if (part !== undefined) return part
    const { campaignId, creativeId } = ad
    const { assetUrl, mime, width, height, landingUrl } = ad.creative
    if (prepared === undefined) {
      const fields = (value: object, next: string): string =>
        ['', asciiJson(value).slice(1, -1), next].join()
      const ids = fields({ campaignId, creativeId }, '"version":')
      const asset = fields({ assetUrl, mime, width, height }, '"impUrl":"/v1/imp?t=')
      this.#prepared.set(ad, (prepared = { ids, asset, sites: new Map() }))
    }
    const { ids, asset, sites } = prepared
    const { payload, digest } = describeAd({ creativeId, campaignId, landingUrl, siteId })
    const afterImpression = [digest, '","clickUrl":"/v1/click?t='].join('')
    part = { ids, asset, digest, afterImpression, afterClick: [payload, '","cpmMicros":'].join('') }
    if (sites.size < SITES_MAX) sites.set(site, part)
    return part
  }
}

/** An ad's precomputed JSON fragments, between which per-request values are inserted. */
interface Part {
  readonly ids: string
  readonly asset: string
  readonly afterImpression: string
  readonly afterClick: string
  readonly digest: string
}

interface Prepared extends Pick<Part, 'ids' | 'asset'> {
  /** The cached parts, by site number, for the first `SITES_MAX` sites that showed the creative. */
  readonly sites: Map<number, Part>
}

/** Limits the cached sites per creative, since a large heap slows garbage collection. */
const SITES_MAX = 8

function asciiString(text: string): string {
  return /^[\w.-]*$/.test(text) ? `"${text}"` : asciiJson(text)
}

function asciiJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}
