export { openNatsBus } from './nats-bus.ts'
export { loadNatsLibrary } from './nats-bus.ts'
