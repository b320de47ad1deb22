import * as z from 'zod'
import { identifierFault, urlFault } from './identifier.ts'
import { CPM_MICROS_MAX, CPM_MICROS_MIN } from '../money.ts'
import type { CatalogData } from './catalog-data.ts'

function checked(faultOf: (text: string) => string | undefined, description: string) {
  return z
    .string(`expected ${description}`)
    .trim()
    .superRefine((text, context) => {
      const fault = faultOf(text)
      if (fault !== undefined) context.addIssue(`${fault}; expected ${description}`)
    })
    .describe(description)
}

function whole(min: number, max: number, unit: string) {
  return z
    .int(`expected a whole number of ${unit} from ${min} to ${max}`)
    .min(min)
    .max(max)
    .describe(unit)
}

const id = checked(
  (text) => (/^\.\.?$/.test(text) ? 'cannot be part of a URL' : identifierFault(text)),
  'an id such as "summer-sale"',
)
const url = checked(
  (text) => urlFault(text) ?? (URL.canParse(text, 'http://host') ? undefined : 'is malformed'),
  'an http(s) URL or a path',
)
const MICROS = 'micro-dollars (1000000 is $1)'
const cpm = whole(CPM_MICROS_MIN, CPM_MICROS_MAX, MICROS)
const floor = whole(0, CPM_MICROS_MAX, MICROS)
const pixels = whole(1, 10_000, 'pixels')
const share = z.number('expected a number from 0 to 1').min(0).max(1)

const creative = z.strictObject({
  creativeId: id,
  width: pixels,
  height: pixels,
  landingUrl: url,
  assetUrl: url.optional().describe("the image; default: one that shows the campaign's name"),
  mime: z
    .string()
    .regex(/^[a-z]{1,20}\/[a-z0-9.+*-]{1,40}$/, 'expected a media type such as image/png')
    .optional(),
  clickRate: share.optional().describe('used only by the traffic simulator'),
})

const newCreative = creative.transform(withAsset).meta({ id: 'NewCreative' })

const campaign = z.strictObject({
  campaignId: id.max(100, 'expected at most 100 characters'),
  advertiserId: id.max(100, 'expected at most 100 characters').default('house'),
  name: z
    .string()
    // Use `refine`, because a `regex` pattern would appear in the OpenAPI document, and non-JavaScript validators lack
    // these `\p` character classes.
    .refine(
      (text) => /^[^\p{Cc}\p{Cs}\uFFFE\uFFFF]{1,200}$/u.test(text),
      'expected one line of up to 200 characters',
    )
    .describe('one line of up to 200 characters')
    .optional(),
  status: z.enum(['Active', 'Paused']).default('Active'),
  maxCpmMicros: cpm,
  cpmMicrosByHour: z.array(cpm).length(24).optional(),
  dailyBudgetMicros: whole(0, 1e15, MICROS),
  categories: z.array(id).max(1_000).default([]),
  siteAllowlist: z.array(id).max(1_000).default([]),
  creatives: z.array(newCreative).max(200).default([]),
})

const slot = z.strictObject({
  slotId: id,
  width: pixels,
  height: pixels,
  floorCpmMicros: floor.optional(),
})
const placedSlot = slot.extend({ pageUrl: url.default('/') })

const page = z.strictObject({
  url,
  weight: z.number().positive().default(1).describe('used only by the traffic simulator'),
  categoryScores: z
    .record(id, share)
    .refine((scores) => Object.keys(scores).length > 0, 'expected at least one category')
    .default({ general: 0.5 }),
  slots: z.array(slot).max(1_000).default([]),
})

const site = z.strictObject({
  siteId: id,
  floorCpmMicros: floor.default(500_000),
  pages: z.array(page).default([]),
  slots: z
    .array(placedSlot)
    .default([])
    .describe('slots with the URL of their page, which is created if necessary'),
})

const storedCreative = creative.required({ assetUrl: true, mime: true }).meta({ id: 'Creative' })
const storedCampaign = campaign
  .extend({ creatives: z.array(storedCreative) })
  .meta({ id: 'Campaign' })
const storedPage = page.extend({}).meta({ id: 'Page' })
const storedSlot = slot.extend({ pageUrl: url.optional() }).meta({ id: 'Slot' })
const storedSite = site
  .extend({ pages: z.array(storedPage), slots: z.array(storedSlot).optional() })
  .meta({ id: 'Site' })

/** For each kind of catalog item: its id field, and its schemas for a POST, a PATCH and a reply. */
export const KINDS = {
  campaign: {
    key: 'campaignId',
    create: campaign.meta({ id: 'NewCampaign' }),
    update: patchOf('CampaignPatch', campaign, 'campaignId', 'advertiserId', 'creatives'),
    stored: storedCampaign,
  },
  creative: {
    key: 'creativeId',
    create: newCreative,
    update: patchOf('CreativePatch', creative, 'creativeId'),
    stored: storedCreative,
  },
  site: {
    key: 'siteId',
    create: site.transform(withSlotsOnPages).meta({ id: 'NewSite' }),
    update: patchOf('SitePatch', site, 'siteId', 'pages', 'slots'),
    stored: storedSite,
  },
  page: {
    key: 'url',
    create: page.meta({ id: 'NewPage' }),
    update: patchOf('PagePatch', page, 'url', 'slots'),
    stored: storedPage,
  },
  slot: {
    key: 'slotId',
    create: placedSlot.meta({ id: 'NewSlot' }),
    update: patchOf('SlotPatch', slot, 'slotId'),
    stored: storedSlot,
  },
} as const

export const storedCatalog = z
  .object({
    name: z.string(),
    source: z.string(),
    campaigns: z.array(storedCampaign),
    sites: z.array(storedSite),
    trafficByHour: z.array(z.number()).optional(),
  })
  .meta({ id: 'Catalog' })

export type Kind = keyof typeof KINDS

const ISSUES_MAX = 10

/** The schema of a catalog, without the check of `duplicatesIn`. */
export const catalogShape = z.strictObject({
  name: z.string().default('catalog'),
  source: z.string().default('your catalog'),
  campaigns: z.array(campaign).max(1_000).default([]),
  sites: z.array(KINDS.site.create).default([]),
  trafficByHour: z.array(z.number().positive().max(1e15)).length(24).optional(),
})

export const catalogSchema = catalogShape.transform((catalog, context) => {
  for (const issue of duplicatesIn(catalog as CatalogData)) context.addIssue({ ...issue })
  return catalog as CatalogData
})

/** Returns an issue for each of the first ids that are used twice. */
export function duplicatesIn({ campaigns, sites }: CatalogData): z.core.$ZodIssueCustom[] {
  const issues: z.core.$ZodIssueCustom[] = []
  const unique = (seen: Set<string>, value: string, ...path: PropertyKey[]): void => {
    if (seen.has(value) && issues.length < ISSUES_MAX)
      issues.push({
        code: 'custom',
        path,
        message: `"${value}" is already in use; expected a unique value`,
      })
    seen.add(value)
  }
  const [campaignIds, creativeIds, siteIds] = [
    new Set<string>(),
    new Set<string>(),
    new Set<string>(),
  ]
  campaigns.forEach(({ campaignId, creatives }, i) => {
    unique(campaignIds, campaignId, 'campaigns', i, 'campaignId')
    creatives.forEach((each, j) =>
      unique(creativeIds, each.creativeId, 'campaigns', i, 'creatives', j, 'creativeId'),
    )
  })
  sites.forEach(({ siteId, pages }, i) => {
    const [urls, slotIds] = [new Set<string>(), new Set<string>()]
    unique(siteIds, siteId, 'sites', i, 'siteId')
    pages.forEach((each, j) => {
      unique(urls, each.url, 'sites', i, 'pages', j, 'url')
      each.slots.forEach(({ slotId }, k) =>
        unique(slotIds, slotId, 'sites', i, 'pages', j, 'slots', k, 'slotId'),
      )
    })
  })
  return issues
}

/** The schema of a catalog file. A `siteAllowlist` may name only sites in the same file. */
const importSchema = catalogSchema.transform((catalog, context) => {
  const known = new Set(catalog.sites.map(({ siteId }) => siteId))
  catalog.campaigns.forEach(({ siteAllowlist }, i) => {
    const unknown = siteAllowlist.find((each) => !known.has(each))
    if (unknown !== undefined)
      context.addIssue({
        code: 'custom',
        path: ['campaigns', i, 'siteAllowlist'],
        message: `got "${unknown}", expected the id of a site in this catalog`,
      })
  })
  return catalog
})

export function checkImport(input: unknown): { data?: CatalogData; issues: z.core.$ZodIssue[] } {
  // Check items one at a time first and stop early, because Zod collects every issue, and an issue in every item could
  // fill the heap.
  const issues: z.core.$ZodIssue[] = []
  const check = (schema: z.ZodType, item: Record<string, unknown>, path: PropertyKey[]): void => {
    const lists = LISTS.filter(([name]) => Array.isArray(item?.[name]))
    const alone = lists.reduce((rest, [name]) => ({ ...rest, [name]: [] }), item)
    for (const issue of schema.safeParse(alone).error?.issues ?? [])
      issues.push({ ...issue, path: [...path, ...issue.path] })
    for (const [name, create] of lists)
      for (const [i, child] of (item[name] as (typeof item)[]).entries())
        if (issues.length < ISSUES_MAX) check(create, child, [...path, name, i])
  }
  check(catalogSchema, input as Record<string, unknown>, [])
  if (issues.length > 0) return { issues: issues.slice(0, ISSUES_MAX) }
  const { data, error } = importSchema.safeParse(input)
  return data ? { data, issues } : { issues: error.issues.slice(0, ISSUES_MAX) }
}

const LISTS = Object.entries(KINDS).map(([kind, { create }]) => [`${kind}s`, create] as const)

export function describeIssue({ path, message }: z.core.$ZodIssue): string {
  return (path.length === 0 ? message : `${z.core.toDotPath(path)}: ${message}`).slice(0, 400)
}

/**
 * Builds a PATCH schema from the fields not listed in `fixed`, without their defaults. Null clears an optional field.
 */
function patchOf(title: string, schema: z.ZodObject, ...fixed: string[]) {
  const fields = Object.entries<z.ZodType>(schema.shape)
    .filter(([name]) => !fixed.includes(name))
    .map(([name, type]) => {
      if (type instanceof z.ZodDefault) return [name, z.optional(type.unwrap())] as const
      return [name, type instanceof z.ZodOptional ? type.nullish() : type.optional()] as const
    })
  return z.strictObject(Object.fromEntries(fields)).meta({ id: title })
}

function withAsset(input: z.output<typeof creative>) {
  const assetUrl = input.assetUrl ?? `/v1/creatives/${encodeURIComponent(input.creativeId)}.svg`
  const type = /\.(svg|png|jpe?g|gif|webp|avif)(\?|$)/.exec(assetUrl.toLowerCase())?.[1] ?? '*'
  return {
    ...input,
    assetUrl,
    mime: input.mime ?? `image/${{ svg: 'svg+xml', jpg: 'jpeg' }[type] ?? type}`,
  }
}

function withSlotsOnPages({ slots, ...rest }: z.output<typeof site>) {
  // Skip slots that a page already lists. The output of `GET /sites` must be valid input, and it lists each slot under
  // both its site and its page.
  const listed = new Set(rest.pages.flatMap((each) => each.slots.map((one) => JSON.stringify(one))))
  // If pages share a URL, the first one gets the slots.
  const byUrl = new Map(rest.pages.toReversed().map((each) => [each.url, each]))
  for (const { pageUrl, ...added } of slots) {
    if (listed.has(JSON.stringify(added))) continue
    let home = byUrl.get(pageUrl)
    if (home === undefined) rest.pages.push((home = { ...page.parse({ url: '/' }), url: pageUrl }))
    byUrl.set(pageUrl, home)
    home.slots.push(added)
  }
  return rest
}
