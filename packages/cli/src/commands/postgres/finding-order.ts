import type { Finding } from '@meridian/postgres'

/** Warnings under which rows can be lost, differ or stop a stream, the worst first. One that no list has comes before them. */
const HARMFUL = [
  'standby-replay',
  'absent-standby',
  'patroni',
  'unlisted',
  'fence-missing',
  'function-path',
  'partition-manager',
  'password-logged',
  'version',
  'replica-trigger',
  'large-object',
  'unique-across-tenants',
  'mutable-check',
  'sequence-unlogged',
  'sequence-local',
  'sequence-blocks',
  'foreign-key',
  'delete-action',
  'tenant-nullable',
  'ddl-guard',
  'backup-role',
  'two-phase',
  'connections',
  'leftover-slot',
  'failover',
  'new-partitions',
]
/** Warnings that ask for care, or tell what to expect. */
const ROUTINE = [
  'agent-exposed',
  'role-skipped',
  'setting',
  'publication',
  'no-key',
  'tenant-index',
  'sequence-small',
  'shared',
  'child',
  'search-path',
  'sequence-alone',
]
const ORDER = [...HARMFUL, ...ROUTINE]

/** With `*` in this setting, a commit may no longer wait for the user's own synchronous standby. */
const weakensStandbys = ({ subject }: Finding): boolean => subject === 'synchronous_standby_names'

/** 0 is refused, 1 can harm rows, 2 is routine. */
export const gradeOf = (finding: Finding): number =>
  finding.severity === 'refused' ? 0 : ROUTINE.includes(finding.code) && !weakensStandbys(finding) ? 2 : 1

/** Refusals keep their order, in which their fixes work. */
const rankOf = (finding: Finding): number =>
  finding.severity === 'refused' ? -2 : weakensStandbys(finding) ? 0 : ORDER.indexOf(finding.code)

export const byDanger = (a: Finding, b: Finding): number => rankOf(a) - rankOf(b)
