import { type JSX, render } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { ClusterReport } from '../src/client/node-reports.ts'
import { Actors } from './actors.tsx'
import { TOKEN, usePolled } from './api.ts'
import { Calls, countsOf, useCallHistory } from './calls.tsx'
import { DeadLetters } from './dead-letters.tsx'
import { Entities } from './entities.tsx'
import { Keys } from './keys.tsx'
import { Load } from './load.tsx'
import { Nodes } from './nodes.tsx'
import { Notices } from './notices.tsx'
import { Card, Problem, withFields } from './parts.tsx'
import { Timeline } from './timeline.tsx'
import { StuckWork } from './work.tsx'

const PAGES = {
  '#cluster': 'Cluster',
  '#actors': 'Actors',
  '#entities': 'Entities',
  '#timeline': 'Timeline',
  '#work': 'Stuck work',
  '#data': 'Replicated data',
  '#dead-letters': 'Dead letters',
}

function Dashboard(): JSX.Element {
  const [hash, setHash] = useState(location.hash)
  const [logins, setLogins] = useState(0)
  useEffect(() => addEventListener('hashchange', () => setHash(location.hash)), [])
  const { value: cluster, error } = usePolled<ClusterReport>('status', 1_000, logins)
  const history = useCallHistory(cluster)
  // Keep the last node report, because no node sends one while the app reloads.
  const [report, setReport] = useState(cluster?.nodes[0]?.answer)
  useEffect(
    () => setReport((old) => cluster?.nodes.find(({ answer }) => answer)?.answer ?? old),
    [cluster],
  )
  // Keep the page and its forms while the status request fails.
  const last = useRef(cluster)
  last.current = cluster ?? last.current
  const [name = '', search = ''] = hash.split('?')
  const isDev = last.current?.isDev === true
  const devNodes = isDev ? last.current?.nodes.map((node) => node.name) : undefined
  const pages = Object.entries(PAGES).filter(([href]) => href !== '#timeline' || isDev)
  const page = pages.some(([href]) => href === name) ? name : '#cluster'
  const logIn = withFields(({ token = '' }) => {
    sessionStorage.setItem(TOKEN, token.trim())
    setLogins(logins + 1)
  })
  return (
    <>
      <header>
        <h1>
          Troupe <span>{report?.app}</span>
        </h1>
        <nav>
          {pages.map(([href, title]) => (
            <a href={href} aria-current={href === page && 'page'}>
              {title}
            </a>
          ))}
        </nav>
      </header>
      {error?.code === 'UNAUTHORIZED' ? (
        <main>
          <Card title="Sign in">
            <form onSubmit={logIn}>
              <label>
                Token
                <input name="token" type="password" pattern="[ -~]+" required />
              </label>
              <button>Sign in</button>
            </form>
            <p class="muted" role="status">
              {logins > 0 && 'That token was refused. '}Enter the TROUPE_TOKEN of this node.
            </p>
          </Card>
        </main>
      ) : (
        <main>
          <div class="notices">
            <Problem error={error} />
            {cluster && <Notices cluster={cluster} />}
          </div>
          <div class={`page ${page.slice(1)}`}>
            {page === '#actors' && <Actors devNodes={devNodes} />}
            {cluster && page === '#cluster' && (
              <>
                <Nodes cluster={cluster} />
                <Calls cluster={cluster} history={history} />
                <Load cluster={cluster} />
              </>
            )}
            {report && page === '#entities' && (
              <Entities types={report.types} devNodes={devNodes} indexes={report.indexes} />
            )}
            {page === '#timeline' && (
              <Timeline search={search} kinds={cluster ? [...countsOf(cluster).values()] : []} />
            )}
            {page === '#work' && <StuckWork hasTimeline={isDev} />}
            {page === '#data' && <Keys />}
            {cluster && page === '#dead-letters' && <DeadLetters cluster={cluster} />}
          </div>
        </main>
      )}
    </>
  )
}

// Ignore the second click of a double click. By then the first may have finished, or put another button in its place.
addEventListener(
  'click',
  (event) => {
    if (event.detail < 2 || !(event.target as Element).closest('button, summary, .check')) return
    event.preventDefault()
    event.stopPropagation()
  },
  { capture: true },
)

render(<Dashboard />, document.body)
