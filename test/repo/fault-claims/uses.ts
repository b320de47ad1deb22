/** The traffic and the ledger of each recipe for replicated data. `code` has the recipe's functions. */
import type { DistributedData } from 'troupe'
import type { TestEdge } from 'troupe/test'
import type { Untyped } from './manual-app.ts'
import type { Use, Week } from './week.ts'

export const flags =
  (code: Untyped) =>
  (week: Week): Use => {
    const ledger = { gifts: false, search: true }
    return {
      async second(_, second) {
        for (const data of week.isCalm ? week.replicas : [])
          for (const [flag, value] of Object.entries(ledger))
            week.check(code.isOn(data, flag) === value, `the flag ${flag} is not ${value}`)
        // One change precedes the round's fault, and one falls into it.
        if (second !== 5 && second !== 12) return
        const flag = second === 5 ? 'gifts' : 'search'
        await week.repeated((data) => code.setFlag(data, flag, !ledger[flag]))
        ledger[flag] = !ledger[flag]
      },
    }
  }

/** Each user is connected to one node, and ends with it. `onlineMs` is how long a heartbeat counts. */
export const presence =
  (code: Untyped, onlineMs = 30_000) =>
  (week: Week): Use => {
    const users = new Map<string, { room: string; data: DistributedData; beatAt: number }>()
    const now = () => week.t.clock.now()
    function poll() {
      for (const data of week.isCalm ? week.replicas : [])
        for (const room of ['red', 'blue']) {
          const listed: string[] = code.online(data, room, now())
          for (const name of listed) {
            const user = users.get(name)
            week.check(
              user?.room === room && now() - user.beatAt <= onlineMs,
              `${name} is still listed`,
            )
          }
          for (const [name, user] of users)
            if (
              user.room === room &&
              week.replicas.includes(user.data) &&
              now() - user.beatAt < onlineMs
            )
              week.check(listed.includes(name), `${name} is not listed`)
        }
    }
    return {
      poll,
      async second(round, second) {
        poll()
        const data = week.pick(week.replicas)
        users.set(`user-${round}-${second}`, { room: week.pick(['red', 'blue']), data, beatAt: 0 })
        for (const [name, user] of users) {
          if (!week.replicas.includes(user.data) || now() - user.beatAt < onlineMs / 3) continue
          const leaves = user.beatAt > 0 && week.isCalm && week.below(3) === 0
          await code[leaves ? 'leave' : 'heartbeat'](user.data, user.room, name, now())
          user.beatAt = now()
          if (leaves) users.delete(name)
        }
      },
      async end() {
        for (const [name, user] of users)
          if (week.replicas.includes(user.data)) await code.leave(user.data, user.room, name, now())
        users.clear()
      },
    }
  }

export const cache =
  (code: Untyped) =>
  (week: Week): Use => {
    /** When each version of each page was replaced, or Infinity. */
    const pages = new Map<string, number[]>()
    let disturbedAt = -Infinity
    return {
      async second(round) {
        const now = week.t.clock.now()
        if (!week.isCalm) disturbedAt = now
        const id = week.pick(['home', `news-${round}`])
        const versions = pages.get(id) ?? [Infinity]
        pages.set(id, versions)
        let loads = 0
        const read = async (data: DistributedData) =>
          Number(await code.cached(data, id, now, async () => (loads++, `${versions.length - 1}`)))
        const data = week.pick(week.replicas)
        const replacedAt = versions[await read(data)]!
        const mayBeStale = disturbedAt >= replacedAt && now - replacedAt <= 60_000
        week.check(replacedAt === Infinity || mayBeStale, `${id} is stale`)
        await read(data)
        week.check(loads <= 1, `${id} was loaded twice in a row`)
        if (week.below(4) > 0) return
        // A node that is loading as the page changes may cache the old version, which the recipe allows.
        await week.t.clock.advance(100)
        versions.splice(-1, 1, now, Infinity)
        if (week.replicas.length > 0) await code.invalidate(week.pick(week.replicas), id)
      },
    }
  }

export const cart =
  (code: Untyped) =>
  (week: Week): Use => {
    const ledger = new Map<string, string[]>()
    let clicks = 0
    async function click(customer: string) {
      const id = `click-${clicks++}`
      await week.repeated((data) => code.add(data, customer, id, 'tea'))
      ledger.set(customer, [...(ledger.get(customer) ?? []), 'tea'])
    }
    return {
      async second(round, second) {
        // Every customer of a round has the same traffic, so that the days are comparable.
        if (second >= 20) return
        const customer = second % 2 === 0 ? 'regular' : `visitor-${round}-${second}`
        await Promise.all([click(customer), click(customer)])
        const read = await week.repeated<Map<string, string>>((data) =>
          code.clicksOf(data, customer),
        )
        const { length } = ledger.get(customer)!
        week.check(read.size === length, `${customer} has ${read.size} of ${length} items`)
        if (second % 3 > 0) return
        ledger.delete(customer)
        const ordered = [...read.keys()]
        await Promise.all([
          week.repeated((data) => code.remove(data, customer, ordered)),
          click(customer),
        ])
      },
    }
  }

export const position =
  (code: Untyped) =>
  (week: Week): Use => {
    let page: TestEdge
    let [driver, street] = ['', 'unknown']
    const shown = () =>
      code.shown((page.read(code.At(driver)) as Untyped)?.value, week.t.clock.now())
    return {
      async second(round, second) {
        if (second === 0) {
          ;[driver, street] = [`driver-${round}`, 'unknown']
          code.driverOfRider.set('token', driver)
          page = await week.t.openEdge({ token: 'token' })
          page.subscribe(code.At(driver))
          await page.whenSynced()
        }
        if (week.isCalm && page.status === 'synced')
          week.check(shown() === street, `the page shows ${shown()}, not ${street}`)
        street = `street ${second}`
        await code.report(week.pick(week.replicas), driver, street, week.t.clock.now())
      },
      async end() {
        await week.t.clock.advance('30s')
        week.check(page.status === 'synced', 'the page has not reconnected')
        week.check(shown() === 'unknown', 'the page shows a silent driver')
        await page.close()
      },
    }
  }

export const quota =
  (code: Untyped) =>
  (week: Week): Use => {
    let period = { minute: 0, admitted: 0, isExact: true }
    return {
      async second() {
        const minute = Math.floor(week.t.clock.now() / 60_000)
        if (minute !== period.minute) period = { minute, admitted: 0, isExact: true }
        period.isExact &&= week.isCalm
        const data = week.pick(week.replicas)
        for (let calls = 0; calls < 7; calls++) {
          const isAdmitted: boolean = await code.admit(data, 'ann', week.t.clock.now())
          // A fault can lose counts, but never adds any.
          if (period.isExact || !isAdmitted)
            week.check(isAdmitted === period.admitted < 100, `call ${period.admitted} is misjudged`)
          period.admitted += Number(isAdmitted)
        }
      },
    }
  }
