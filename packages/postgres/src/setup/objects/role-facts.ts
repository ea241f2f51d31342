import {
  APPLICATION_SCHEMAS,
  describe,
  facts,
  FIRST_USER_OID,
  preconditions,
  PROVIDER_ROLES,
  sorted,
} from './fact-sql.ts'

// Catalog queries for roles and privileges, which Meridian compares between the regions' databases: a grant that one region
// lacks would fail a tenant's statements after a move.
//
// Each query returns facts: properties with a name (`what`), whose `exact` values must be equal. A fact is compared only if
// both databases have what it `needs`. Roles and schemas are only such preconditions, so a role counts only if both
// databases have it.

/** The query for the common table expression `roles`. Superusers and Meridian's own (connected) role may differ between regions. */
export const ROLES_SQL: string = `
  select oid, rolname::text as name, 'the role ' || rolname as object, rolcanlogin, rolbypassrls, rolinherit
  from pg_roles where not rolsuper and rolname not in (session_user, 'pg_database_owner')
  union all select 0, 'PUBLIC', 'every role', false, false, true`

export const ROLES: string = preconditions('object', 'roles')

export const ROLE_ATTRIBUTES: string = facts({
  what: `attribute || ' of ' || name`,
  needs: ['object'],
  from: `roles, lateral (values ('BYPASSRLS', rolbypassrls), ('LOGIN', rolcanlogin), ('INHERIT', rolinherit)) a (attribute, is_set)
    where is_set and name !~ ${PROVIDER_ROLES}`,
})

export const MEMBERSHIPS: string = facts({
  what: `format('the membership of %s in %s', r.name, g.name)`,
  needs: ['r.object', 'g.object'],
  exact: 'bool_or(inherits)',
  // From version 16 on, the creator of a role gets a membership that only lets it administer that role.
  from: `pg_auth_members m join roles r on r.oid = member join roles g on g.oid = roleid,
      coalesce((to_jsonb(m) -> 'inherit_option')::boolean, r.rolinherit) inherits
    where r.oid >= ${FIRST_USER_OID} and r.name !~ ${PROVIDER_ROLES}
      and (inherits or coalesce((to_jsonb(m) -> 'set_option')::boolean, true)) group by 1, 2`,
})

/**
 * Builds a query for the privileges that an application's statements need.
 *
 * @param objects a query for the name of each object, the fact that it needs, a column name or '', and its ACL
 */
const privileges = (objects: string): string =>
  facts({
    what: `format('the rights of %s on %s', r.name, g.name)`,
    needs: ['g.object', 'r.object'],
    exact: sorted('granted'),
    from: `(select name, object, grantee, array_agg(distinct privilege_type || field) as granted
      from (${objects}) objects (name, object, field, acl), aclexplode(nullif(acl, '{}'))
      where privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'USAGE', 'EXECUTE')
      group by 1, 2, 3) g join roles r on r.oid = grantee`,
  })

export const RELATION_PRIVILEGES: string = privileges(`
  select name, object, '', coalesce(relacl, acldefault(case relkind when 'S' then 's' else 'r' end::"char", relowner))
  from relations where not relispartition
  union all select name, object, attname, attacl from relations join pg_attribute on attrelid = oid
  where attacl is not null and not attisdropped`)

export const FUNCTION_PRIVILEGES: string = privileges(
  `select object, object, '', coalesce(proacl, acldefault('f', proowner)) from routines`,
)

/** An empty schema changes nothing. The objects in a missing schema are reported by their own names. */
export const SCHEMAS: string = preconditions(
  `'the schema ' || nspname`,
  `pg_namespace where oid in ${APPLICATION_SCHEMAS}`,
)

export const SCHEMA_PRIVILEGES: string = privileges(`
  select object, object, '', coalesce(nspacl, acldefault('n', nspowner)) from pg_namespace, concat('the schema ', nspname) object`)

export const DEFAULT_PRIVILEGES: string = privileges(`
  select concat('new objects', ' in ' || nspname), coalesce('the schema ' || nspname, 'every role'), defaclobjtype::text, defaclacl
  from pg_default_acl left join pg_namespace n on n.oid = defaclnamespace where pg_get_userbyid(defaclrole) !~ ${PROVIDER_ROLES}`)

/** The effective privilege counts, because each region's database may have another owner. */
export const DATABASE_PRIVILEGES: string = facts({
  what: `format('the rights of %s on the database', name)`,
  needs: ['object'],
  exact: `has_database_privilege(oid, current_database(), 'connect'), has_database_privilege(oid, current_database(), 'temporary')`,
  from: `roles where oid >= ${FIRST_USER_OID} and name !~ ${PROVIDER_ROLES}`,
})

/** Extensions use security labels to mask or encrypt values. */
export const SECURITY_LABELS: string = facts({
  what: `'the security label of ' || ${describe('classoid', 'objoid', 'objsubid')}`,
  exact: 'provider, label',
  from: `pg_seclabel where objoid >= ${FIRST_USER_OID}`,
})

export const ROLE_SECURITY_LABELS: string = facts({
  what: `'the security label of ' || object`,
  needs: ['object'],
  exact: 'provider, label',
  from: `roles join pg_shseclabel on classoid = 'pg_authid'::regclass and objoid = oid`,
})
