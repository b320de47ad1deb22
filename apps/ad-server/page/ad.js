// The tag for a publisher's page, once for each slot:
//   <script async src="https://ads.example/v1/ad.js" data-site="news" data-slot="top" data-when-shown></script>
// It inserts an <ins class="troupe-ad"> after itself. Tags that load together share one request.
// An ad is charged when it is served, so with data-when-shown a tag waits until its slot is displayed.
;(() => {
  const script = document.currentScript
  const { src } = script
  /** The path at which a proxy serves this script, if any. */
  const proxyPath = /^(\/[^/].*)\/v1\/ad\.js$/.exec(new URL(src).pathname)?.[1] ?? ''
  const waits = (tag) => 'whenShown' in tag.dataset
  requestAds((tag) => !waits(tag))
  // An async script can run before the style sheets have loaded, but a frame waits for them.
  if (waits(script)) requestAnimationFrame(watch)

  /** Polls, because no observer reports a change of `visibility`. */
  function watch() {
    if (document.readyState !== 'loading') requestAds((tag) => waits(tag) && isShown(boxOf(tag)))
    if (script.isConnected && !('requested' in script.dataset))
      window.setTimeout(() => requestAnimationFrame(watch), 200)
  }

  /** Tests a placeholder for the ad, since a page may hide the box only while it is empty. */
  function isShown(box) {
    const probe = box.firstElementChild ?? box.appendChild(document.createElement('a'))
    const isRendered = probe.checkVisibility?.() ?? probe.getClientRects().length > 0
    return isRendered && getComputedStyle(probe).visibility === 'visible'
  }

  /** Keeps the box on the tag, where each run of this script finds it. */
  function boxOf(tag) {
    if (!tag.troupeAd?.isConnected) {
      tag.troupeAd = Object.assign(document.createElement('ins'), { className: 'troupe-ad' })
      tag.after(tag.troupeAd)
    }
    return tag.troupeAd
  }

  function requestAds(isDue) {
    const bySite = new Map()
    for (const tag of document.querySelectorAll(
      'script[data-site][data-slot]:not([data-requested])',
    )) {
      const { site, slot } = tag.dataset
      const boxes = bySite.get(site) ?? new Map()
      // A tag that does not fit into this request is left to a later one.
      if (tag.src !== src || boxes.has(slot) || boxes.size >= 20 || !isDue(tag)) continue
      tag.dataset.requested = ''
      boxOf(tag).textContent = ''
      bySite.set(site, boxes.set(slot, boxOf(tag)))
    }
    for (const [site, boxes] of bySite)
      fill(site, boxes).catch((error) => {
        console.warn(`troupe ads: ${error.message}`)
        for (const box of boxes.values()) box.dataset.empty = 'error'
      })
  }

  async function serve(prefix, site, boxes, signal) {
    const url = new URL(`${prefix}/v1/serve`, src)
    url.searchParams.set('site', site)
    for (const slot of boxes.keys()) url.searchParams.append('slot', slot)
    const response = await fetch(url, { signal })
    const { ads = [], error } = response.status === 204 ? {} : await response.json()
    if (!response.ok) throw new Error(error?.message ?? error)
    return { prefix, response, ads }
  }

  async function fill(site, boxes) {
    const signal = AbortSignal.timeout(10_000)
    const serveAt = (prefix) => serve(prefix, site, boxes, signal)
    const { prefix, response, ads } = await serveAt(proxyPath).catch((error) => {
      if (proxyPath === '') throw error
      // The path may hold only a copy of this script, while the routes are at the root.
      return serveAt('').catch(() => Promise.reject(error))
    })
    for (const [kind, id] of new URLSearchParams(response.headers.get('x-ad-unknown') ?? ''))
      console.warn(
        `troupe ads: the ad server has no ${kind} ${JSON.stringify(id)}; check data-${kind} in the tag`,
      )
    for (const [i, box] of [...boxes.values()].entries()) {
      if (ads[i]) box.append(linkTo(ads[i], prefix))
      else box.dataset.empty = response.headers.get('x-ad-reason') ?? 'unfilled'
    }
  }

  function linkTo(ad, prefix) {
    // Only the ad server's own routes are under the proxy's path.
    const urlOf = (path) =>
      new URL(/^\/v1\/(imp\?|click\?|creatives\/)/.test(path) ? prefix + path : path, src)
    const image = new Image(ad.width, ad.height)
    image.addEventListener(
      'load',
      () => void fetch(urlOf(ad.impUrl), { keepalive: true }).catch(() => {}),
    )
    Object.assign(image, { alt: 'Advertisement', src: urlOf(ad.assetUrl) })
    Object.assign(image.style, { maxWidth: '100%', height: 'auto' })
    const link = document.createElement('a')
    Object.assign(link, {
      href: urlOf(ad.clickUrl),
      target: '_blank',
      rel: 'sponsored noopener',
    })
    link.append(image)
    return link
  }
})()
