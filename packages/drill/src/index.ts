export type { Labs } from './faults/labs.ts'
