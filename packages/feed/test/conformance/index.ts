export { feedConformance } from './feed-conformance.ts'
export type { FeedTestbed } from './feed-testbed.ts'
export { FeedChecker } from './feed-checker.ts'
export { StreamHistory } from './stream-history.ts'
