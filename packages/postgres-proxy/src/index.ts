// The public interface of the proxy, which speaks PostgreSQL's wire protocol and routes each session to the database that
// owns its tenant.

export { Users } from './login/users.ts'
export { loginsIn } from './login/users.ts'
export type { ProxyMeter } from './meter/session-meter.ts'
export { DEFAULT_LIMITS, PostgresProxy } from './proxy.ts'
export type { ProxyObserver, ProxyOptions } from './proxy.ts'
export { routesOf } from './routes.ts'
export type { ServedKeyspace } from './routes.ts'
