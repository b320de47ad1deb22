// The tag for a publisher's page, once for each slot:
//   <script async src="https://ads.example/v1/ad.js" data-site="news" data-slot="top"></script>
// It inserts an <ins class="troupe-ad"> after itself. Tags that load together share one request.
;(() => {
  const { src } = document.currentScript
  const bySite = new Map()
  for (const tag of document.querySelectorAll(
    'script[data-site][data-slot]:not([data-requested])',
  )) {
    const { site, slot } = tag.dataset
    const boxes = bySite.get(site) ?? new Map()
    // A tag that does not fit into this request is left to a later run of the script.
    if (tag.src !== src || boxes.has(slot) || boxes.size >= 20) continue
    const box = Object.assign(document.createElement('ins'), { className: 'troupe-ad' })
    tag.dataset.requested = ''
    tag.after(box)
    bySite.set(site, boxes.set(slot, box))
  }
  for (const [site, boxes] of bySite)
    fill(site, boxes).catch((error) => {
      console.warn(`troupe ads: ${error.message}`)
      for (const box of boxes.values()) box.dataset.empty = 'error'
    })

  async function fill(site, boxes) {
    const url = new URL('/v1/serve', src)
    url.searchParams.set('site', site)
    for (const slot of boxes.keys()) url.searchParams.append('slot', slot)
    const response = await fetch(url, { signal: AbortSignal.timeout(10_000) })
    const { ads = [], error } = response.status === 204 ? {} : await response.json()
    if (!response.ok) throw new Error(error?.message ?? error)
    for (const [kind, id] of new URLSearchParams(response.headers.get('x-ad-unknown') ?? ''))
      console.warn(
        `troupe ads: the ad server has no ${kind} ${JSON.stringify(id)}; check data-${kind} in the tag`,
      )
    for (const [i, box] of [...boxes.values()].entries()) {
      if (ads[i]) box.append(linkTo(ads[i]))
      else box.dataset.empty = response.headers.get('x-ad-reason') ?? 'unfilled'
    }
  }

  function linkTo(ad) {
    const image = new Image(ad.width, ad.height)
    image.addEventListener(
      'load',
      () => void fetch(new URL(ad.impUrl, src), { keepalive: true }).catch(() => {}),
    )
    Object.assign(image, { alt: 'Advertisement', src: new URL(ad.assetUrl, src) })
    Object.assign(image.style, { maxWidth: '100%', height: 'auto' })
    const link = document.createElement('a')
    Object.assign(link, {
      href: new URL(ad.clickUrl, src),
      target: '_blank',
      rel: 'sponsored noopener',
    })
    link.append(image)
    return link
  }
})()
