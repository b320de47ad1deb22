/** Each site, and the campaigns that may bid for its ad slot. */
export const BIDDERS: ReadonlyMap<string, readonly string[]> = new Map([
  ['news', ['tea', 'coffee', 'cocoa']],
  ['blog', ['coffee', 'cocoa']],
])

/** The terms that these campaigns get at the first start. */
export const DEMO_CAMPAIGNS = {
  tea: { text: 'Try our green tea', priceCents: 5, budgetCents: 50 },
  coffee: { text: 'Fresh coffee, delivered', priceCents: 3, budgetCents: 10_000 },
  cocoa: { text: 'Cocoa for cold days', priceCents: 2, budgetCents: 10_000 },
}
