import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { expect, it } from 'vitest'
import { ALLOWED_NODES, OBJECT_PLACES, STATEMENT_PLACES, unlistedNodeIn } from './allow-list.ts'

const parser = createRequire(import.meta.url).resolve('libpg-query')
const declarations = readFileSync(createRequire(parser).resolve('@pgsql/types/types.d.ts'), 'utf8')
const NODE_TYPES = /export type Node = [^]*?\n};/.exec(declarations)?.[0].match(/\w+(?=:)/g) ?? []

/** These nodes cannot occur in a data statement. */
const NOT_ALLOWED = [
  // The envelopes of the parser's results.
  'ParseResult ScanResult ScanToken SummaryResult Table Function FilterColumn RawStmt',
  // PostgreSQL builds these after parsing.
  `OidList IntList TableFunc Var Param Aggref WindowFunc WindowFuncRunCondition SubscriptingRef FuncExpr OpExpr DistinctExpr NullIfExpr
   ScalarArrayOpExpr SubPlan AlternativeSubPlan FieldSelect FieldStore RelabelType CoerceViaIO ArrayCoerceExpr ConvertRowtypeExpr
   CollateExpr CaseTestExpr ArrayExpr RowCompareExpr JsonConstructorExpr JsonExpr JsonTablePath JsonTablePathScan JsonTableSiblingJoin
   MergeAction CoerceToDomain CoerceToDomainValue NextValueExpr InferenceElem ReturningExpr TargetEntry RangeTblRef FromExpr
   OnConflictExpr Query RangeTblEntry RTEPermissionInfo RangeTblFunction TableSampleClause WithCheckOption SortGroupClause WindowClause
   RowMarkClause SetOperationStmt InlineCodeBlock CallContext`,
  // These are parts of definitions and of maintenance commands.
  `RoleSpec TableLikeClause PartitionElem PartitionSpec PartitionBoundSpec PartitionRangeDatum PartitionCmd TriggerTransition ReturnStmt
   PLAssignStmt AlterTableCmd ATAlterConstraint ReplicaIdentityStmt ObjectWithArgs AccessPriv Constraint CreateOpClassItem StatsElem
   FunctionParameter VacuumRelation PublicationTable PublicationObjSpec`,
].flatMap((names) => names.split(/\s+/))

it('has exactly one decision for each node type of the parser', () => {
  expect([...ALLOWED_NODES, ...STATEMENT_PLACES.keys(), ...NOT_ALLOWED].toSorted()).toEqual(NODE_TYPES.toSorted())
})

it('has a place for each type of object', () => {
  const enums = readFileSync(createRequire(parser).resolve('@pgsql/types/enums.d.ts'), 'utf8')
  const types = /export type ObjectType = .*/.exec(enums)?.[0].match(/OBJECT_\w+/g) ?? []
  expect([...OBJECT_PLACES.keys()].toSorted()).toEqual(types.toSorted())
})

it('finds each node that is not allowed, and those of a later parser, at any depth', () => {
  const types = [...NOT_ALLOWED, 'DropStmt', 'RangeGraphTable']
  const found = types.map((type) =>
    unlistedNodeIn({ SelectStmt: { targetList: [{ ResTarget: { val: { [type]: {} } } }] } }),
  )
  expect(found).toEqual(types)
})
