import { simulateBank } from '../simulation/app-bank.ts'
import { type AcceptanceTest, grouped, played } from './acceptance-test.ts'
import { appDeploy } from './app-deploy.ts'
import { appSoak } from './app-soak.ts'
import { restoreDrill } from './restore-drill.ts'

export const appTests: readonly AcceptanceTest[] = [
  played({
    name: 'app-bank',
    proves:
      'Transfers through the outbox conserve money, apply no call twice and lose no reminder under crashes, partitions, pauses and store faults.',
    minutes: 2,
    parts: 1_000,
    async play(seed) {
      process.env['TROUPE_SEED'] = `${seed}`
      try {
        return { seeds: 1, ...(await simulateBank({ shrinkRunsMax: 0 })) }
      } finally {
        delete process.env['TROUPE_SEED']
      }
    },
    figure: ({ seeds, confirmed, refused, unknown }) =>
      `${grouped(seeds)} seeds: ${grouped(confirmed)} transfers confirmed, ${grouped(refused)} refused, ${grouped(unknown)} with an unknown outcome`,
  }),
  appDeploy,
  appSoak,
  restoreDrill,
]
