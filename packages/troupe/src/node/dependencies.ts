/** Creates an app's dependencies, and adds their disposers to the node's shutdown. */
import { addShutdownStep, checkKnownOptions } from '@troupe/actor/spi'
import type { ShutdownTurn } from '@troupe/actor'
import { replicatorOf } from '@troupe/replicator/spi'
import type { App } from '../api/app.ts'
import { AppDeps } from '../api/deps.ts'
import type { NodeContext } from '../api/node-context.ts'
import { STOP_GRACE_MS, type TaskRuns } from '../entity/tasks/task-runs.ts'
import { TroupeError } from '../errors.ts'
import type { Timers } from '../timers.ts'
import { type CreatedDep, disposerOf, disposeWithin } from './disposer.ts'

interface Node extends NodeContext {
  readonly app: App
  readonly deps: Record<string, unknown>
  readonly timers: Timers
  readonly taskRuns: TaskRuns
  readonly hasTasks: boolean
  appStep: string | undefined
}

export interface DepViews {
  create(name: string, deps: object, factory: () => unknown): Promise<unknown>
  viewOf(name: string, dep: unknown): unknown
}

export async function createDeps(
  node: Node,
  replaced: object,
  views: DepViews | undefined,
  ownDep: ((created: CreatedDep) => () => unknown) | undefined,
): Promise<void> {
  const { system, deps } = node
  const factories = (node.app.deps ?? {}) as Record<string, (node: NodeContext) => unknown>
  checkKnownOptions(replaced, factories, TroupeError)
  system.registerExtension(AppDeps, Object.assign(deps, replaced))
  const addDisposer = disposersOf(node, Object.keys(factories).length)
  for (const [index, [name, create]] of Object.entries(factories).entries()) {
    if (Object.hasOwn(replaced, name)) continue
    node.appStep = `the factory of the dependency ${name}`
    const dep: unknown = await (views?.create(name, deps, () => create(node)) ?? create(node))
    deps[name] = dep
    const owned = disposerOf(dep) && ownDep?.({ name, dep: dep as object, factory: create, node })
    addDisposer(index, name, () => owned ?? disposerOf(dep))
  }
  node.appStep = undefined
  if (views !== undefined)
    for (const [name, dep] of Object.entries(deps)) deps[name] = views.viewOf(name, dep)
}

/** Returns a function that adds the disposer of one of `count` dependencies to the shutdown. */
function disposersOf(
  node: Node,
  count: number,
): (index: number, name: string, disposer: () => (() => unknown) | undefined) => void {
  const { coordinatedShutdown: shutdown } = node.system
  let mayDispose: Promise<void> | undefined
  const prepare = async (): Promise<void> => {
    await node.taskRuns.whenAbortedHaveReturned()
    // Changes keep arriving until the node has left, and a listener may use a dependency.
    replicatorOf(node.data).subscriptions.unsubscribeAll()
  }
  return (index, name, disposer) => {
    let hasRun = false
    const task = async ({ timeoutMs }: ShutdownTurn): Promise<void> => {
      const dispose = hasRun ? undefined : disposer()
      hasRun = true
      if (dispose === undefined) return
      await (mayDispose ??= prepare())
      // If the app has tasks, `timeoutMs` was extended by `STOP_GRACE_MS` to wait for them. Do not give the disposer
      // that extra time.
      const limitMs = node.hasTasks ? timeoutMs - STOP_GRACE_MS : undefined
      await disposeWithin(dispose, limitMs, node.timers)
    }
    // Later dependencies are disposed first, because they may use earlier ones. Each disposer has its own timeout.
    const step = count - index
    // This late task acts only in a shutdown that has skipped the leave.
    addShutdownStep(shutdown, LATE_PHASE, step, name, task)
    // In `cluster-exiting`, the app's actors stop in step 1, and the node sends its last writes in step 2.
    addShutdownStep(shutdown, 'cluster-exiting', 1 + step / (count + 1), name, task, LATE_PHASE)
  }
}

/** The phase whose timeout applies to each disposer. */
const LATE_PHASE = 'before-actor-system-terminate'
