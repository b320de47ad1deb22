import { describe, expect, it } from 'vitest'
import { InstanceLease, type LeaseAnswered } from './instance-lease.ts'

function contextWith(
  timers: (() => void)[],
  pipe: (request: Promise<boolean>, then: (isYes: boolean) => void) => void,
) {
  return {
    pipeToSelf: (request: Promise<boolean>, adapt: (isYes: boolean) => LeaseAnswered) =>
      pipe(request, (isYes) => adapt(isYes).resume()),
    timers: { startSingleTimer: (_: string, { resume }: LeaseAnswered) => timers.push(resume) },
  } as never
}

/** A lease whose answers come when the test says so. */
function slowLease() {
  const open: ((isYes: boolean) => void)[] = []
  const timers: (() => void)[] = []
  const asked: string[] = []
  const ask = (what: string) => (): Promise<boolean> => {
    asked.push(what)
    return new Promise(() => {})
  }
  const lease = new InstanceLease(
    { acquire: ask('acquire'), release: ask('release'), check: () => true },
    contextWith(timers, (_, then) => open.push(then)),
    'lease',
  )
  return { lease, open, timers, asked }
}

describe('InstanceLease of a singleton', () => {
  it('releases a lease that is granted after the request timed out', () => {
    const { lease, open, timers, asked } = slowLease()
    const answers: boolean[] = []
    lease.acquire((isOurs) => answers.push(isOurs))

    timers[0]?.()
    open[0]?.(true)

    expect(answers).toEqual([false])
    expect(asked).toEqual(['acquire', 'release'])
    expect(lease.isHeld).toBe(false)
  })

  it('does not release a lease that is granted after its request timed out if a new request is pending', () => {
    const { lease, open, timers, asked } = slowLease()
    const answers: boolean[] = []
    lease.acquire(() => {})
    timers[0]?.()
    lease.acquire((isOurs) => answers.push(isOurs))

    open[0]?.(true)
    open[1]?.(true)
    timers[1]?.()

    expect(answers).toEqual([true])
    expect(asked).toEqual(['acquire', 'acquire'])
    expect(lease.isHeld).toBe(true)
  })

  it('releases a lease that is granted after the caller has canceled the request', () => {
    const { lease, open, asked } = slowLease()
    const answers: boolean[] = []
    lease.acquire((isOurs) => answers.push(isOurs))

    lease.release()
    open[0]?.(true)

    expect(answers).toEqual([])
    expect(asked).toEqual(['acquire', 'release'])
  })

  it('does not request the lease while a release is still pending', async () => {
    const asked: string[] = []
    let taken: (isTaken: boolean) => void = () => {}
    const timers: (() => void)[] = []
    const lease = new InstanceLease(
      {
        acquire: () => Promise.resolve(asked.push('acquire') > 0),
        release: () => {
          asked.push('release')
          return new Promise((resolve) => (taken = resolve))
        },
        check: () => true,
      },
      contextWith(timers, (request, then) => void request.then(then)),
      'lease',
    )
    const acquired = (): Promise<boolean> => new Promise((resolve) => lease.acquire(resolve))
    await acquired()
    lease.release()

    const again = acquired()
    expect(asked).toEqual(['acquire', 'release'])
    taken(true)
    expect(await again).toBe(true)
    expect(asked).toEqual(['acquire', 'release', 'acquire'])

    lease.release()
    const inVain = acquired()
    for (const timeout of timers.splice(0)) timeout()
    expect(await inVain).toBe(false)
    expect(await acquired()).toBe(true)
  })

  it('requests the lease immediately if an earlier release has timed out without a reply', () => {
    const { lease, open, timers, asked } = slowLease()
    lease.acquire(() => {})
    open[0]?.(true)
    lease.release()
    for (const timeout of timers.splice(0)) timeout()

    lease.acquire(() => {})
    expect(asked).toEqual(['acquire', 'release', 'acquire'])
  })
})
