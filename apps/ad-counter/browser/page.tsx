import { type JSX, render } from 'preact'
import { type Edge, openEdge } from 'troupe/edge'
import { activeAds, activeAdsOf, countView, unsyncedViews, viewsOf } from '../src/device.ts'
import type { Round } from '../src/round.ts'

// Set by the server when it bundles the page.
declare const ROUND: Round
declare const DEVICES: readonly string[]

interface Replica {
  readonly name: string
  readonly edge: Edge
}

const devices: Replica[] = []
let monitor: Replica | undefined
let problem = ''
let isDrawDue = false

function Heading({ name, edge: { status, error } }: Replica): JSX.Element {
  return (
    <header>
      <h2>{name}</h2>
      <span role="status" class={status}>
        {status}
      </span>
      {error && error.code !== 'UNREACHABLE' && <p class="error">{error.message}</p>}
    </header>
  )
}

function Device({ name, edge }: Replica): JSX.Element {
  const ads = new Set(activeAds(edge, ROUND))
  const unsynced = ROUND.adIds
    .map((adId) => ({ adId, views: unsyncedViews(edge, ROUND, adId) }))
    .filter(({ views }) => views > 0)
  const total = unsynced.reduce((sum, { views }) => sum + views, 0)
  const view = (adId: string): void => {
    if (!activeAds(edge, ROUND).includes(adId)) return
    countView(edge, ROUND, adId).then(draw, showError)
  }
  const toggle = (): void => {
    localStorage.setItem(name, isSwitchedOff(name) ? 'online' : 'offline')
    applySwitches()
  }
  return (
    <section aria-label={name} class="device">
      <Heading name={name} edge={edge} />
      <div>
        <p class={total > 0 ? 'unsynced waiting' : 'unsynced'} aria-live="polite">
          <strong>{total}</strong> unsynced {total === 1 ? 'view' : 'views'}
        </p>
        <p class="quiet">
          {unsynced.map(({ adId, views }) => `${adId}: ${views}`).join(', ') ||
            'The cluster has every view.'}
        </p>
      </div>
      <div class="ads">
        {/* A withdrawn ad's button keeps its position and focus, so that the next click cannot hit another ad. */}
        {ROUND.adIds.map((adId) => (
          <button key={adId} aria-disabled={!ads.has(adId)} onClick={() => view(adId)}>
            View {adId}
          </button>
        ))}
      </div>
      <label>
        <input type="checkbox" role="switch" checked={isSwitchedOff(name)} onChange={toggle} />
        Offline
      </label>
    </section>
  )
}

function Counts({ name, edge }: Replica): JSX.Element {
  const active = edge.read(activeAdsOf(ROUND))
  return (
    <section aria-label={name}>
      <Heading name={name} edge={edge} />
      {edge.error?.code === 'UNREACHABLE' && (
        <p class="error">
          The cluster is unreachable. Devices keep counting, and sync when it is back.
        </p>
      )}
      <table>
        <thead>
          <tr>
            <th>Ad</th>
            <th>Views</th>
            <th>Limit</th>
            <th>State</th>
          </tr>
        </thead>
        <tbody>
          {ROUND.adIds.map((adId) => {
            const views = edge.read(viewsOf(ROUND, adId))?.value ?? 0
            const state = active && (active.has(adId) ? 'active' : 'withdrawn')
            return (
              <tr key={adId} class={state}>
                <td>{adId}</td>
                <td>
                  <progress max={ROUND.limit} value={views} aria-hidden="true" />
                  {views}
                </td>
                <td>{ROUND.limit}</td>
                <td>{state}</td>
              </tr>
            )
          })}
        </tbody>
      </table>
      <p class="quiet">An offline device can show an ad past its limit. Those views count too.</p>
    </section>
  )
}

/** Schedules at most one redraw per animation frame, since every replica reports every change. */
function draw(): void {
  if (!isDrawDue) requestAnimationFrame(drawNow)
  isDrawDue = true
}

function drawNow(): void {
  isDrawDue = false
  render(
    <>
      {problem && <p role="alert">{problem}</p>}
      <div class="devices">
        {devices.map((device) => (
          <Device key={device.name} {...device} />
        ))}
      </div>
      {monitor && <Counts {...monitor} />}
    </>,
    document.querySelector('main') as HTMLElement,
  )
}

function showError(error: unknown): void {
  problem = String(error)
  draw()
}

function isSwitchedOff(name: string): boolean {
  return localStorage.getItem(name) === 'offline'
}

function applySwitches(): void {
  for (const { name, edge } of devices) {
    if (isSwitchedOff(name)) edge.disconnect()
    else edge.connect()
  }
  draw()
}

/** Opens an independent replica, with its own IndexedDB database and its own WebSocket. */
async function openReplica(name: string): Promise<Replica> {
  const edge = await openEdge(location.origin, {
    storage: name,
    offline: isSwitchedOff(name),
    onError: showError,
  })
  edge.subscribe(activeAdsOf(ROUND), draw)
  // Devices do not display these view counts. They subscribe so that the page is redrawn when another tab records a
  // view.
  for (const adId of ROUND.adIds) edge.subscribe(viewsOf(ROUND, adId), draw, { onDeleted: draw })
  edge.onStatus(draw)
  return { name, edge }
}

try {
  devices.push(...(await Promise.all(DEVICES.map(openReplica))))
  monitor = await openReplica('Cluster')
  draw()
  addEventListener('storage', applySwitches)
  await navigator.serviceWorker?.register('/service-worker.js')
} catch (error) {
  showError(error)
}
