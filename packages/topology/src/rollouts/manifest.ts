import { hash } from 'node:crypto'
import { MeridianError, messageOf } from '../errors.ts'
import { absentAs, flag, integer, RecordCodec, text, textsByName } from '../records/json-record.ts'
import { quoted } from '../text/text.ts'

export const TEXT_LIMITS = {
  /** Of one text or manifest. */
  bytesMax: 500 * 1024,
  /** Texts that one manifest names. */
  perVersionMax: 4096,
  versionsMax: 10_000,
  /** Of the texts in one request or answer. */
  messageBytesMax: 3 * 1024 * 1024,
  putMax: 1024,
  getMax: 256,
} as const

/** A version of a subject. The digest is that of its manifest, and so stands for its whole history. */
export interface Version {
  readonly number: number
  readonly digest: string
  readonly label: string
}

/** The state before the first version. */
export const NO_VERSION: Version = { number: 0, digest: '', label: '' }

/** What a version consists of. It never changes. */
export interface Manifest {
  /** `KIND/NAME` */
  readonly subject: string
  /** One above that of the parent. */
  readonly number: number
  /** 1 to 128 printable characters. */
  readonly label: string
  /** Digest of the version before. Empty for version 1. */
  readonly parent: string
  /** Digests of all its texts, under names that its kind chooses. A text that no manifest names is neither copied nor kept. */
  readonly texts: Readonly<Record<string, string>>
  /** It removes something, so all targets must have seen the gate first. */
  readonly contract: boolean
  /** Short facts of its kind, such as who made it. */
  readonly facts: Readonly<Record<string, string>>
}

export const digestOf = (bytes: Uint8Array | string): string => hash('sha256', bytes, 'hex')
export const isDigest = (value: string): boolean => /^[0-9a-f]{64}$/.test(value)

/** For a sentence: "version 1.10 (@3)". Commands take the label, or the number with its `@`. */
export function versionText({ number, label }: Pick<Version, 'number' | 'label'>): string {
  if (number === 0) return 'no version'
  return label === String(number) ? `version ${number}` : `version ${label} (@${number})`
}

function complaint({ number, label, parent, texts }: Manifest): string | undefined {
  if (number < 1 || number > TEXT_LIMITS.versionsMax) return `its number is not from 1 to ${TEXT_LIMITS.versionsMax}`
  if (!/^\P{C}{1,128}$/u.test(label)) return `its label ${quoted(label)} is not 1 to 128 printable characters`
  if (number === 1 ? parent !== '' : !isDigest(parent)) return 'each version but the first has a digest as its parent'
  const digests = Object.values(texts)
  if (digests.length > TEXT_LIMITS.perVersionMax) return `it names more than ${TEXT_LIMITS.perVersionMax} texts`
  return digests.every(isDigest) ? undefined : 'one of its texts is not named by a SHA-256 in hex'
}

const codec = new RecordCodec<Manifest>(
  'manifest',
  {
    subject: text(),
    number: integer(),
    label: text(),
    parent: text(),
    texts: textsByName,
    contract: absentAs(false, flag),
    facts: absentAs({}, textsByName),
  },
  complaint,
)

function refusing<T>(work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new MeridianError('INVALID_ARGUMENT', messageOf(error), { cause: error })
  }
}

/** @throws MeridianError INVALID_ARGUMENT */
export const decodeManifest = (bytes: Uint8Array): Manifest => refusing(() => codec.decode(bytes))

export interface NewVersion extends Partial<Pick<Manifest, 'contract' | 'facts'>> {
  readonly subject: string
  readonly parent: Version
  readonly label: string
  /** The texts themselves, by name. */
  readonly texts: Readonly<Record<string, string | Uint8Array>>
}

export interface MadeVersion {
  readonly version: Version
  readonly manifest: Manifest
  /** What to store with `PutTexts`: the texts, then the manifest. */
  readonly texts: readonly Buffer[]
}

const sorted = (byName: Readonly<Record<string, string>>) =>
  Object.fromEntries(Object.entries(byName).toSorted(([a], [b]) => (a < b ? -1 : 1)))

/** The same input gives the same digest. @throws MeridianError INVALID_ARGUMENT, VALUE_TOO_LARGE */
export function makeVersion(given: NewVersion): MadeVersion {
  const { subject, parent, label, contract = false, facts = {} } = given
  const named = Object.entries(given.texts).map(([name, each]) => [name, Buffer.from(each)] as const)
  const texts = sorted(Object.fromEntries(named.map(([name, bytes]) => [name, digestOf(bytes)])))
  const number = parent.number + 1
  const manifest = { subject, number, label, parent: parent.digest, texts, contract, facts: sorted(facts) }
  const stored = Buffer.from(refusing(() => codec.encode(manifest)))
  const all = [...named, ['manifest', stored] as const]
  for (const [name, bytes] of all) checkTextSize(`the text ${quoted(name)} of ${versionText(manifest)}`, bytes)
  return { version: { number, label, digest: digestOf(stored) }, manifest, texts: all.map(([, bytes]) => bytes) }
}

/** @throws MeridianError VALUE_TOO_LARGE */
export function checkTextSize(what: string, { length }: Uint8Array): void {
  if (length > TEXT_LIMITS.bytesMax)
    throw new MeridianError(
      'VALUE_TOO_LARGE',
      `${what} has ${length} bytes of at most ${TEXT_LIMITS.bytesMax}: split it`,
    )
}

/** Groups that each fit into one `PutTexts`, or into the given limits. */
export function textBatches<T extends Uint8Array>(
  texts: Iterable<T>,
  countMax: number = TEXT_LIMITS.putMax,
  bytesMax: number = TEXT_LIMITS.messageBytesMax,
): T[][] {
  const batches: T[][] = []
  let bytes = 0
  for (const each of texts) {
    const last = batches.at(-1)
    bytes += each.length
    if (last !== undefined && last.length < countMax && bytes <= bytesMax) last.push(each)
    else {
      batches.push([each])
      bytes = each.length
    }
  }
  return batches
}
