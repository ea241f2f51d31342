export { runApply } from './apply.ts'
export { runBaseline } from './baseline.ts'
