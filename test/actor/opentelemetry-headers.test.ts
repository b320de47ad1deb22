import { context, createContextKey, propagation, ROOT_CONTEXT } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { openTelemetryObserver } from '@troupe/actor/opentelemetry'
import { expect, it, onTestFinished } from 'vitest'
import { realSystem } from './real-system.ts'

it('openTelemetryObserver converts a trace context to and from headers with the global propagator, and forwards received headers as is', () => {
  const key = createContextKey('request')
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  propagation.setGlobalPropagator({
    fields: () => ['request'],
    inject: (from, carrier, setter) => setter.set(carrier, 'request', String(from.getValue(key))),
    extract: (into, carrier, getter) => into.setValue(key, getter.get(carrier, 'request')),
  })
  onTestFinished(() => {
    propagation.disable()
    context.disable()
  })
  const { system } = realSystem()
  const observer = openTelemetryObserver()
  const carried = context.with(ROOT_CONTEXT.setValue(key, 'r1'), () => observer.told?.({}, system))
  const headers = observer.toHeaders?.(carried)
  expect(headers).toEqual({ request: 'r1' })
  expect(observer.toHeaders?.(headers)).toEqual(headers)
  expect(observer.handling?.({}, system, headers, () => context.active().getValue(key))).toBe('r1')
})
