import { describe, expect, it, onTestFinished } from 'vitest'
import { restore, unpack } from '../../compat/fixture.ts'
import { setsOf } from '../../compat/sets.ts'
import { startTill } from '../../compat/till.ts'
import { postgresPrograms } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const POLL = { timeout: 50_000 }

describe.each(setsOf('calls'))(
  'call receipts and pending work written by release %s',
  (release) => {
    for (const store of ['a folder', 'PostgreSQL']) {
      const reopen = async (afterMs: number) => {
        const { expected, ...where } =
          store === 'a folder'
            ? unpack(release, 'calls')
            : await restore(release, 'calls', programs as string)
        const till = await startTill({
          ...where,
          ageMs: Date.now() - expected.recordedAt - afterMs,
        })
        onTestFinished(() => till.stop())
        return { till, expected, client: till.node.client }
      }

      describe.skipIf(store === 'PostgreSQL' && programs === undefined)(
        `when the current code opens them from ${store}`,
        () => {
          it('a repeated client call with an already used sequence number is not applied again', async () => {
            const { till, expected, client } = await reopen(1_000)
            const { acknowledged, unacknowledged } = expected
            expect(await till.repeat(unacknowledged)).toEqual({ result: 2 })
            expect(await till.repeat(unacknowledged, { 'troupe-retry': '1' })).toEqual({
              result: 2,
            })
            expect(await till.repeat(acknowledged)).toMatchObject({
              error: { code: 'CALL_EXPIRED', message: expect.stringContaining('already had') },
            })
            expect(await client.account('service').add()).toBe(3)
          })

          it('calls that are repeated 23 hours later are still deduplicated', async () => {
            const { till, expected, client } = await reopen(23 * 3_600_000)
            expect(await till.payAsUser()).toEqual(expected.userReplies)
            expect(await client.account('user').count()).toBe(1)

            // A second run would succeed.
            await expect(
              client.order('kept', { idempotencyKey: 'clé' }).buy(),
            ).rejects.toMatchObject({
              code: 'HELD',
              details: { größe: 1n },
            })
            expect(await client.account('buyer').count()).toBe(1)

            // The version of the type has risen. A fill would compute the entry of every item.
            expect(await till.findItems('green')).toEqual(['green tea'])
            expect(till.indexed).not.toContain('red')

            await expect.poll(till.failingIds, POLL).toEqual([])
            expect(await client.account('failing').count()).toBe(1)
          })
        },
      )
    }
  },
)
