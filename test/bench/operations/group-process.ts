// Times one group: group-process.ts GROUP FILTER [--quick]. Without a parent, as under a profiler, it prints the results.
import { groupsMatching } from './groups.ts'
import { FULL, QUICK, Timer } from './timing.ts'

const [name, filter = '', flag] = process.argv.slice(2)
const { open, operations } = groupsMatching(filter).find((group) => group.name === name)!
const STUCK_MS = 120_000

{
  await using scope = new AsyncDisposableStack()
  const timer = new Timer(await open(scope), flag === '--quick' ? QUICK : FULL)
  for (const operation of operations) {
    const stuck = Promise.withResolvers<never>()
    using _ = setTimeout(() => stuck.reject(new Error('an awaited effect never came')), STUCK_MS)
    try {
      const timed = await Promise.race([timer.time(operation), stuck.promise])
      if (process.send === undefined) console.log(JSON.stringify(timed))
      else await new Promise((resolve) => process.send?.(timed, resolve))
    } catch (error) {
      console.error(`operations, ${operation.name}:`, error)
      process.exitCode = 1
    }
  }
}
process.exit()
