import { type App, defineApp } from 'troupe'
import { pageRoutes } from './cli/page.ts'
import { defaultConfig } from './config.ts'
import { viewsOf } from './device.ts'
import { adCounterApp, publish } from './program.ts'
import { namesOf, roundsOf } from './round.ts'

const [round] = roundsOf(defaultConfig)
const counter = adCounterApp([round])

const app: App = defineApp({
  ...counter,
  async setup(node) {
    // View counts survive a restart but the set of active ads does not, so republish the ads that are below the view
    // limit.
    const { data } = node
    const isActive = (id: string): boolean =>
      (data.read(viewsOf(round, id))?.value ?? 0) < round.limit
    await publish(data, { ...round, adIds: round.adIds.filter(isActive) })
    await counter.setup?.(node)
  },
  http: () => pageRoutes(round, namesOf('device', defaultConfig.clients)),
})

export default app
