import { type JSX, render } from 'preact'
import { useState } from 'preact/hooks'
import { type Edge, openEdge } from 'troupe/edge'
import { activeAds, activeAdsOf, countView, viewsOf } from '../src/device.ts'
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

function Heading({ name, edge: { status, error } }: Replica): JSX.Element {
  return (
    <header>
      <h2>{name}</h2>
      <span role="status" class={status} title={error?.message}>
        {status}
      </span>
    </header>
  )
}

function Device({ name, edge }: Replica): JSX.Element {
  const [views, setViews] = useState(0)
  const ads = activeAds(edge, ROUND)
  const view = (adId: string): void =>
    void countView(edge, ROUND, adId).then(() => setViews((count) => count + 1), showError)
  const toggle = (): void => {
    localStorage.setItem(name, isSwitchedOff(name) ? 'online' : 'offline')
    applySwitches()
  }
  return (
    <section aria-label={name}>
      <Heading name={name} edge={edge} />
      <label>
        <input type="checkbox" role="switch" checked={isSwitchedOff(name)} onChange={toggle} />{' '}
        Offline
      </label>
      <div class="ads">
        {ads.map((adId) => (
          <button key={adId} onClick={() => view(adId)}>
            View {adId}
          </button>
        ))}
        {ads.length === 0 && 'No active ads'}
      </div>
      <small>Views since page load: {views}</small>
    </section>
  )
}

function Counts({ name, edge }: Replica): JSX.Element {
  const active = edge.read(activeAdsOf(ROUND))
  return (
    <section aria-label={name}>
      <Heading name={name} edge={edge} />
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
          {ROUND.adIds.map((adId) => (
            <tr key={adId}>
              <td>{adId}</td>
              <td>{edge.read(viewsOf(ROUND, adId))?.value ?? 0}</td>
              <td>{ROUND.limit}</td>
              <td>{active && (active.has(adId) ? 'active' : 'withdrawn')}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

function draw(): void {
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

/** Each replica has its own IndexedDB database and its own WebSocket. */
async function openReplica(name: string): Promise<Replica> {
  const edge = await openEdge(location.origin, {
    storage: name,
    offline: isSwitchedOff(name),
    onError: showError,
  })
  edge.subscribe(activeAdsOf(ROUND), draw)
  edge.onStatus(draw)
  return { name, edge }
}

try {
  devices.push(...(await Promise.all(DEVICES.map(openReplica))))
  const cluster = await openReplica('Cluster')
  for (const adId of ROUND.adIds)
    cluster.edge.subscribe(viewsOf(ROUND, adId), draw, { onDeleted: draw })
  monitor = cluster
  draw()
  addEventListener('storage', applySwitches)
  await navigator.serviceWorker?.register('/service-worker.js')
} catch (error) {
  showError(error)
}
