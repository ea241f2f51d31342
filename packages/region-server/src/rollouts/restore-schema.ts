import type { RestoreSchemaRequest } from '@meridian/protocol'
import { unchanged } from '@meridian/store'
import {
  isDigest,
  isRollingOut,
  keyspaceName,
  MeridianError,
  NO_VERSION,
  schemaSubject,
  subjectCodec,
  subjectKey,
} from '@meridian/topology'
import type { Version } from '@meridian/topology'
import type { BackupParts } from '../backup/handlers.ts'
import { badField, field } from '../request-fields.ts'

/**
 * Makes the schema version of restored databases the active one. Their agents would otherwise repeat the later migrations,
 * or could never lead a range. It may be repeated.
 */
export async function restoreSchema(
  { globalStore, rollouts: { texts } }: Pick<BackupParts, 'globalStore' | 'rollouts'>,
  { keyspace, digest, validateOnly }: RestoreSchemaRequest,
  signal: AbortSignal,
): Promise<void> {
  const subject = schemaSubject(field('keyspace', keyspace, keyspaceName))
  if (digest !== '' && !isDigest(digest)) throw badField('digest', 'it is empty, or has 64 lower-case hex digits')
  const key = subjectKey(subject)
  const stored = await globalStore.get(key, { consistency: 'linearizable', signal })
  if (stored === undefined) return
  const record = subjectCodec.decode(stored.value)
  if (isRollingOut(record))
    throw new MeridianError(
      'REGION_BUSY',
      `a rollout of ${subject} is ${record.state}. End it first: meridian ops abort ${record.operation}`,
    )
  if (record.active.digest === digest) return
  let active: Version = NO_VERSION
  if (digest !== '') {
    const version = await texts.versions.version(digest, signal)
    if (version.subject !== subject) throw badField('digest', `this is no version of ${subject}`)
    active = { number: version.number, digest, label: version.label }
  }
  if (validateOnly) return
  const value = subjectCodec.encode({
    ...record,
    active,
    next: active,
    wanted: active,
    state: 'done',
    stage: 'contract',
    note: 'the databases were restored to this version',
    without: [],
    hints: {},
  })
  const { committed } = await globalStore.txn(
    { guards: [unchanged(key, stored)], operations: [{ kind: 'put', key, value }] },
    signal,
  )
  if (!committed) throw new MeridianError('REGION_BUSY', `${subject} has just changed. Try again`)
}
