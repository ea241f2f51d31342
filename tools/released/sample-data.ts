// What each stored cluster holds. Only commands that every release has are used here.

/** Runs a command with `--json` and returns its document. @throws Error if it does not succeed in the end */
export type Run = (...args: readonly string[]) => Promise<unknown>

/** etcd stores the addresses of its members, so a stored cluster keeps its ports. `freePort` leaves them out. */
export const BASE_PORT = 9000

const ROWS = [
  ['apple', 'red'],
  ['kiwi', ''],
  ['melon', 'naïve 🍈'],
  ['quince', 'x'.repeat(5000)],
  ['zebra', 'stripes'],
] as const

export const SAMPLE = {
  rows: ROWS.map(([key, value]) => ({ key, value })),
  ranges: [
    { start: '', owner: 'us-east', standbys: ['eu-west'] },
    { start: 'm', owner: 'eu-west', standbys: ['us-east'] },
  ],
  shards: ['', 'm', 'p', 't'],
} as const

/** Leaves a history behind: an overwritten key, a deleted one, and a range that has moved. */
export async function writeSample(run: Run): Promise<void> {
  await run('keyspace', 'create', 'shop', '--owner', 'us-east', '--standby', 'eu-west')
  await run('range', 'split', 'shop', 'm')
  await run('range', 'open', 'shop/')
  await run('range', 'open', 'shop/m', '--shards-at', 'p,t')
  await run('put', 'shop/zebra', 'overwritten')
  await run('put', 'shop/plum', 'deleted')
  await run('range', 'transfer', 'shop/m', '--to', 'eu-west')
  for (const [key, value] of ROWS) await run('put', `shop/${key}`, value)
  await run('delete', 'shop/plum')
}
