export * from '@troupe/actor/opentelemetry'
