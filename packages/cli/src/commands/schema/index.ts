/** @internal */
export { runApply } from './apply.ts'
/** @internal */
export { runBaseline } from './baseline.ts'
