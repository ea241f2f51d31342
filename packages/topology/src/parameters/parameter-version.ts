import { makeVersion } from '../rollouts/manifest.ts'
import type { MadeVersion, Version } from '../rollouts/manifest.ts'
import { subjectParts } from '../rollouts/subject-record.ts'
import type { Versions } from '../rollouts/versions.ts'
import { parameterText, parseParameterText } from './parameter-set.ts'
import type { ParameterSet } from './parameter-set.ts'

/** @throws MeridianError INVALID_ARGUMENT */
export function parameterSubject(name: string): string {
  const subject = `parameters/${name}`
  subjectParts(subject)
  return subject
}

/** Each version has the whole set. Its manifest repeats the clients, because the engine reads no text. */
export function makeParameterVersion(
  name: string,
  parent: Version,
  set: ParameterSet,
  facts: Readonly<Record<string, string>>,
): MadeVersion {
  const [subject, label] = [parameterSubject(name), String(parent.number + 1)]
  const named = set.clients && { clients: [...new Set(set.clients)].join(' ') }
  return makeVersion({ subject, parent, label, texts: { set: parameterText(set) }, facts: { ...facts, ...named } })
}

/** Undefined for the state before the first version. @throws MeridianError UNAVAILABLE, INVALID_ARGUMENT */
export async function readParameterSet(
  versions: Versions,
  { digest }: Pick<Version, 'digest'>,
  signal: AbortSignal,
): Promise<ParameterSet | undefined> {
  if (digest === '') return undefined
  const text = (await versions.version(digest, signal)).texts['set']
  return parseParameterText(text === undefined ? '' : (await versions.text(text, signal)).toString())
}
