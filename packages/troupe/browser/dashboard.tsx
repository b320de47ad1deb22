import { type JSX, render } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { type ClusterReport, outageWarnings, roleWarnings } from '../src/client/node-reports.ts'
import { Actors } from './actors.tsx'
import { TOKEN, usePolled } from './api.ts'
import { Calls, countsOf, useCallHistory } from './calls.tsx'
import { DeadLetters } from './dead-letters.tsx'
import { Entities } from './entities.tsx'
import { Keys } from './keys.tsx'
import { Load } from './load.tsx'
import { Nodes } from './nodes.tsx'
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
  const [name = '', search = ''] = hash.split('?')
  const isDev = cluster?.isDev === true
  const pages = Object.entries(PAGES).filter(([href]) => href !== '#timeline' || isDev)
  const page = pages.some(([href]) => href === name) ? name : '#cluster'
  const held = cluster?.nodes.filter(({ isHeld }) => isHeld).map((node) => node.name) ?? []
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
        <main class={page.slice(1)}>
          <Problem error={error} />
          {held.length > 0 && (
            <p class="notice" role="status">
              A held partition isolates {held.join(', ')}. No node is downed until you run{' '}
              <code>troupe node heal</code>.
            </p>
          )}
          {[outageWarnings, roleWarnings]
            .flatMap((list) => list(cluster?.nodes ?? []))
            .map((warning) => (
              <p class="notice" role="status">
                {warning}
              </p>
            ))}
          {page === '#actors' && <Actors isDev={isDev} />}
          {cluster && page === '#cluster' && (
            <>
              <Nodes cluster={cluster} />
              <Calls cluster={cluster} history={history} />
              <Load cluster={cluster} />
            </>
          )}
          {report && page === '#entities' && (
            <Entities types={report.types} isDev={isDev} indexes={report.indexes} />
          )}
          {page === '#timeline' && (
            <Timeline search={search} kinds={cluster ? [...countsOf(cluster).values()] : []} />
          )}
          {page === '#work' && <StuckWork />}
          {page === '#data' && <Keys />}
          {cluster && page === '#dead-letters' && <DeadLetters cluster={cluster} />}
        </main>
      )}
    </>
  )
}

render(<Dashboard />, document.body)
