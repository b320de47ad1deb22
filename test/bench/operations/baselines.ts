import { EventEmitter } from 'node:events'
import { setImmediate as turn } from 'node:timers/promises'
import { verify } from '../harness/measure.ts'
import { type Baseline, count, item, names, pick, times } from './operation.ts'

const filledMap = (keys: readonly string[]) => new Map(keys.map((key, i) => [key, i]))

export const mapGet: Baseline = {
  name: 'Map.has',
  prepare(size) {
    const keys = names(size)
    const map = filledMap(keys)
    return (i) => verify('has', map.has(pick(keys, i)), true)
  },
}

export const mapSet: Baseline = {
  name: 'Map.set',
  prepare(size) {
    const keys = names(size)
    const map = filledMap(keys)
    return (i) => verify('size', map.set(pick(keys, i), i).size, size)
  },
}

export const mapChurn: Baseline = {
  name: 'Map.delete, set',
  prepare(size) {
    const keys = names(size)
    const map = filledMap(keys)
    return (i) => {
      map.delete(pick(keys, i))
      verify('size', map.set(pick(keys, i), i).size, size)
    }
  },
}

export const mapScan: Baseline = {
  name: 'Map.entries',
  prepare(size) {
    const map = filledMap(names(size))
    return () => verify('entries', count(map.entries()), size)
  },
}

export const mapFill: Baseline = {
  name: 'new Map',
  prepare(size) {
    const keys = names(size)
    return () => verify('size', filledMap(keys).size, size)
  },
}

export const jsonKeys: Baseline = {
  name: 'JSON of keys',
  prepare(size) {
    const entries = [...filledMap(names(size))]
    return () => verify('size', new Map(JSON.parse(JSON.stringify(entries))).size, size)
  },
}

export const jsonItems: Baseline = {
  name: 'JSON of items',
  prepare(size) {
    const items = times(size, item)
    return () => verify('items', JSON.parse(JSON.stringify(items)).length, size)
  },
}

export const jsonItem: Baseline = {
  name: 'JSON of an item',
  prepare: () => (i) => verify('item', JSON.parse(JSON.stringify(item(i))).n, i),
}

/** Any delivery to an actor takes a turn of the event loop, so this baseline does too. */
export const emitToAll: Baseline = {
  name: 'EventEmitter, a turn',
  prepare(size) {
    const emitter = new EventEmitter().setMaxListeners(0)
    let heard = 0
    times(size, () => emitter.on('event', () => heard++))
    return async (i) => {
      emitter.emit('event', await turn(i))
      verify('events', heard, (i + 1) * size)
    }
  },
}

export const oneTurn: Baseline = {
  name: 'a turn',
  prepare: () => async (i) => verify('value', await turn(i), i),
}

/** Returns a baseline of constant size. */
export const atSize = <Env>(size: number, { name, prepare }: Baseline<Env>): Baseline<Env> => ({
  name: `${name} (${size})`,
  prepare: (_, scope, env) => prepare(size, scope, env),
})
