import { formatKey } from '../keys/key.ts'
import { PackedPage } from '../pages/packed-page.ts'
import type { Shard } from '../pages/page.ts'

type Fields = Record<string, string>

/**
 * Two versions of a stored page, as fields for the audit log: the header, and the first shards that differ. One transaction can
 * change thousands of shards, and its record must stay small.
 *
 * @returns undefined in place of a page that is absent or cannot be read
 */
export function pageFields(
  before: Uint8Array | undefined,
  after: Uint8Array | undefined,
  shardsMax: number,
): readonly [Fields | undefined, Fields | undefined] {
  const [old, next] = [packed(before), packed(after)]
  const [was, is] = [old && headerOf(old), next && headerOf(next)]
  if (next === undefined || is === undefined) return [was, is]
  let told = 0
  for (const index of (old && next.changedSince(old)) ?? Array(next.count).keys()) {
    const shard = next.shard(index)
    const oldIndex = old?.indexOf(shard.shardId)
    const oldShard = oldIndex === undefined ? undefined : old?.shard(oldIndex)
    const [oldText, text] = [oldShard && shardText(oldShard), shardText(shard)]
    if (oldText === text) continue
    if (told++ === shardsMax) return [was, { ...is, and: 'more shards' }]
    is[`shard ${shard.shardId}`] = text
    if (was !== undefined && oldText !== undefined) was[`shard ${shard.shardId}`] = oldText
  }
  return [was, is]
}

function packed(bytes: Uint8Array | undefined): PackedPage | undefined {
  try {
    return bytes && new PackedPage(bytes)
  } catch {
    return undefined
  }
}

const headerOf = ({ role, generation, freeze, start, end, count }: PackedPage): Fields => ({
  role,
  generation: String(generation),
  keys: `${formatKey(start)}..${formatKey(end)}`,
  shards: String(count),
  ...(freeze === undefined ? {} : { frozen: freeze.operation }),
})

/** `e2 [a *b c] +d`: the epoch, the replicas with a star for the leader, and a node that joins or leaves. */
function shardText(shard: Shard): string {
  const { epoch, replicas, change } = shard
  const nodes = replicas.map((node) => (shard.status === 'assigned' && node === shard.leader ? `*${node}` : node))
  const text = `e${epoch} [${nodes.join(' ')}]`
  if (change === undefined) return text
  if (change.kind === 'joining') return `${text} +${change.node}`
  const leaving = change.prior.find((node) => !replicas.includes(node))
  return `${text} ${leaving === undefined ? 'joint' : `-${leaving}`}`
}

/** The reverse of `shardText`, for the leader. Empty if there is none. */
const leaderIn = (text = ''): string => /\*([a-z0-9-]+)[ \]]/.exec(text)?.[1] ?? ''

/** The shards that got another leader, by what `pageFields` has told. `more`: the page has changes that it has not told. */
export function leaderChanges(
  before: Readonly<Fields>,
  after: Readonly<Fields>,
): { readonly shards: readonly { shardId: string; from: string; to: string }[]; readonly more: boolean } {
  const shards = Object.entries(after).flatMap(([name, text]) => {
    const [from, to] = [leaderIn(before[name]), leaderIn(text)]
    return name.startsWith('shard ') && to !== '' && to !== from
      ? [{ shardId: name.slice('shard '.length), from, to }]
      : []
  })
  return { shards, more: after['and'] !== undefined }
}
