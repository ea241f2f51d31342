import { durationMs } from '@meridian/topology'
import { Option } from 'commander'

export const duration = (flags: string, description: string, initial: string): Option =>
  new Option(flags, description).argParser(durationMs).default(durationMs(initial), initial)
export const statementTimeout = (): Option =>
  duration('--statement-timeout <duration>', 'how long one statement may run', '10m')
export const lockTimeout = (): Option =>
  duration('--lock-timeout <duration>', 'how long to keep trying to lock one table', '60s')
