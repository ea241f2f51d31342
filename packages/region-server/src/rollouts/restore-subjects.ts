import type { RestoreSubjectsRequest } from '@meridian/protocol'
import {
  decodeRegionStore,
  isRollingOut,
  MeridianError,
  messageOf,
  regionStoreKey,
  RESTORE_KEY,
  subjectCodec,
  subjectKey,
  subjectParts,
} from '@meridian/topology'
import type { SubjectRecord } from '@meridian/topology'
import type { BackupParts } from '../backup/handlers.ts'
import { badField } from '../request-fields.ts'
import { givenUp } from './decide.ts'
import { checkTexts } from './handlers.ts'

const RECORDS_MAX = 100

/** A rollout that ran at the time of the backup is not continued. Targets go to its active version. */
function restored(bytes: Uint8Array): SubjectRecord {
  try {
    const record = subjectCodec.decode(bytes)
    subjectParts(record.subject)
    const still = isRollingOut(record) ? givenUp(record, 'a backup was restored') : record
    return { ...still, wanted: record.active, without: [] }
  } catch (error) {
    throw badField('records', messageOf(error))
  }
}

/** Stores the texts in this region, from which the others copy them, and the records in G. May be repeated. */
export async function restoreSubjects(
  { region, globalStore, rollouts }: Pick<BackupParts, 'region' | 'globalStore' | 'rollouts'>,
  { incarnation, texts, records }: RestoreSubjectsRequest,
  signal: AbortSignal,
): Promise<void> {
  checkTexts(texts)
  if (records.length > RECORDS_MAX) throw badField('records', `at most ${RECORDS_MAX}`)
  const operations = records
    .map(restored)
    .map((record) => ({ kind: 'put', key: subjectKey(record.subject), value: subjectCodec.encode(record) }) as const)
  const value = Buffer.from(String(incarnation))
  const over = new MeridianError(
    'RANGE_BUSY',
    `The restore of incarnation ${incarnation} has ended, or another one has begun.`,
  )
  if (!value.equals((await globalStore.get(RESTORE_KEY, { signal }))?.value ?? Buffer.of())) throw over
  const store = await globalStore.get(regionStoreKey(region), { signal })
  if (store !== undefined && decodeRegionStore(store.value).state === 'beginning')
    throw new MeridianError('UNAVAILABLE', `${region} has not begun its new store yet.`)
  await rollouts.texts.put(texts, signal)
  if (operations.length === 0) return
  const outcome = await globalStore.txn(
    { guards: [{ kind: 'value-equals', key: RESTORE_KEY, value }], operations },
    signal,
  )
  if (!outcome.committed) throw over
}
