export * from '@troupe/actor/prometheus'
