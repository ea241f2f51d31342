import { afterAll, beforeAll, expect, it } from 'vitest'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { tablesFile } from '../db/tables-file.ts'
import { install } from '../setup/install/install.ts'
import { startPostgres } from '../testing/index.ts'
import type { PostgresServer } from '../testing/index.ts'
import { Analyzer } from './analyzer.ts'
import { CATALOG_SQL } from './catalog-sql.ts'
import { parseCatalog } from './catalog.ts'
import { namedBy } from './values.ts'

const SCHEMA = `
  create table org (id bigserial primary key, slug varchar(50) not null unique);
  create table post (id bigserial primary key, org_id bigint not null references org, title text, unique (org_id, title));
  create table note (id bigserial primary key, post_id bigint not null references post, body text);
  create table tag (id text primary key, org_id bigint not null references org, name text);
  alter table post replica identity full; alter table tag replica identity full`
const TABLES = tablesFile.parse({
  keyspace: 'blog',
  column: 'org_id',
  tables: [{ name: 'org', column: 'id' }, 'post', 'tag', { name: 'note', via: 'post_id' }],
})

/**
 * Each line has a statement, its parameters after `--`, and the tenants or keys that confine it.
 *
 * The table is model-labelled: a language model chose the queries and the expected results. The SQL of Django 5.2 and
 * SQLAlchemy 2.1 was captured with psycopg 3. That of the other three imitates their output, and was not captured.
 */
const STATEMENTS: Record<string, string> = {
  Django: `
    SELECT "org"."id", "org"."slug" FROM "org" WHERE "org"."slug" = 'acme' LIMIT 21 => org.slug=acme
    SELECT "post"."id" AS "id" FROM "post" INNER JOIN "org" ON ("post"."org_id" = "org"."id") WHERE "org"."slug" = 'acme' => org.slug=acme
    INSERT INTO "post" ("org_id", "title") SELECT * FROM UNNEST(('{5,5}'::int2[])::bigint[], ('{a,b}')::text[]) RETURNING "post"."id" => 5
    INSERT INTO "note" ("post_id", "body") SELECT * FROM UNNEST(('{1,2}'::int2[])::bigint[], ('{a,a}')::text[]) RETURNING "note"."id" => post.id=1 post.id=2
    INSERT INTO "post" ("org_id", "title") SELECT * FROM UNNEST(('{5,5}'::int2[])::bigint[], ('{a,b}')::text[]) ON CONFLICT DO NOTHING => 5
    UPDATE "post" SET "title" = (CASE WHEN ("post"."id" = 1) THEN 'a' WHEN ("post"."id" = 2) THEN 'b' ELSE NULL END)::text WHERE "post"."id" IN (1, 2) => post.id=1 post.id=2
    SELECT "post"."id", "post"."org_id", "post"."title" FROM "post" WHERE "post"."org_id" = 5 => 5
    SELECT "col1", "col2", "col3" FROM ( SELECT * FROM ( SELECT "note"."id" AS "col1", "note"."post_id" AS "col2", "note"."body" AS "col3", ROW_NUMBER() OVER (PARTITION BY "note"."post_id" ORDER BY "note"."id" ASC) AS "qual0" FROM "note" WHERE "note"."post_id" IN (1, 2) ORDER BY "note"."id" ASC ) "qualify" WHERE ("qual0" > 0 AND "qual0" <= 3) ) "qualify_mask" ORDER BY "col1" ASC => post.id=1 post.id=2
    SELECT COUNT(*) FROM (SELECT "post"."id" AS "col1" FROM "post" LEFT OUTER JOIN "note" ON ("post"."id" = "note"."post_id") WHERE "post"."org_id" = 5 GROUP BY 1 HAVING COUNT("note"."id") > 1) subquery => 5
    SELECT "post"."id" AS "id" FROM "post" WHERE ("post"."org_id" = 5 AND NOT (EXISTS(SELECT 1 AS "a" FROM "note" U1 WHERE (U1."body" = 'a' AND U1."post_id" = ("post"."id")) LIMIT 1))) => 5
    SELECT "note"."id" AS "id" FROM "note" WHERE EXISTS(SELECT 1 AS "a" FROM "post" U0 WHERE (U0."org_id" = 5 AND U0."id" = ("note"."post_id")) LIMIT 1) => 5
    SELECT "post"."id" AS "id" FROM "post" WHERE ("post"."org_id" = 5 AND "post"."id" IN (SELECT U0."post_id" AS "post_id" FROM "note" U0 WHERE U0."body" = 'a')) => 5
    SELECT "post"."id" AS "id" FROM "post" WHERE (("post"."org_id" = 5 AND "post"."title" = 'a') OR ("post"."org_id" = 5 AND "post"."title" = 'b')) => 5
    UPDATE "note" SET "body" = 'b' WHERE "note"."id" IN (SELECT U0."id" FROM "note" U0 INNER JOIN "post" U1 ON (U0."post_id" = U1."id") WHERE U1."org_id" = 5) => 5
    SELECT "post"."id" AS "id" FROM "post" WHERE ("post"."org_id" = 5 AND NOT ("post"."id" IN (SELECT U0."post_id" AS "post_id" FROM "note" U0))) => open
    SELECT "org"."id" AS "id" FROM "org" WHERE UPPER("org"."slug"::text) = UPPER('acme') => open`,
  SQLAlchemy: `
    INSERT INTO post (org_id, title) SELECT p0::BIGINT, p1::VARCHAR FROM (VALUES ($1::BIGINT, $2::VARCHAR, 0), ($3::BIGINT, $4::VARCHAR, 1)) AS imp_sen(p0, p1, sen_counter) ORDER BY sen_counter RETURNING post.id, post.id AS id__1 -- 5 c 5 d => 5
    INSERT INTO note (post_id, body) SELECT p0::BIGINT, p1::VARCHAR FROM (VALUES ($1::BIGINT, $2::VARCHAR, 0), ($3::BIGINT, $4::VARCHAR, 1)) AS imp_sen(p0, p1, sen_counter) ORDER BY sen_counter RETURNING note.id, note.id AS id__1 -- 1 a 2 a => post.id=1 post.id=2
    SELECT anon_1.id, anon_1.org_id, anon_1.title, note_1.id AS id_1, note_1.post_id, note_1.body FROM (SELECT post.id AS id, post.org_id AS org_id, post.title AS title FROM post WHERE post.org_id = $1::BIGINT ORDER BY post.id LIMIT $2::INTEGER) AS anon_1 LEFT OUTER JOIN note AS note_1 ON anon_1.id = note_1.post_id ORDER BY anon_1.id -- 5 2 => 5
    SELECT post.id, post.org_id, post.title FROM post WHERE post.org_id = $1::BIGINT ORDER BY post.id LIMIT $2::INTEGER -- 5 2 => 5
    SELECT note.id AS note_id, note.post_id AS note_post_id, note.body AS note_body, anon_1.post_id AS anon_1_post_id FROM (SELECT post.id AS post_id FROM post WHERE post.org_id = $1::BIGINT ORDER BY post.id LIMIT $2::INTEGER) AS anon_1 JOIN note ON anon_1.post_id = note.post_id -- 5 2 => 5
    SELECT note.post_id, note.id, note.body FROM note WHERE note.post_id IN ($1::BIGINT, $2::BIGINT) -- 1 2 => post.id=1 post.id=2
    SELECT note.id FROM note WHERE EXISTS (SELECT 1 FROM post WHERE post.id = note.post_id AND post.org_id = $1::BIGINT) -- 5 => 5
    SELECT post.id, post.org_id, post.title FROM post WHERE post.org_id = $1::BIGINT AND (EXISTS (SELECT 1 FROM note WHERE post.id = note.post_id)) -- 5 => 5
    SELECT post.id FROM post WHERE post.id IN (NULL) AND (1 != 1) => nobody
    SELECT post.id FROM post WHERE false => nobody
    SELECT anon_1.id FROM (SELECT post.id AS id, post.org_id AS org_id, post.title AS title FROM post) AS anon_1 WHERE anon_1.org_id = $1::BIGINT -- 5 => 5
    UPDATE post SET title=v.title FROM (VALUES ($1::BIGINT, $2::VARCHAR), ($3::BIGINT, $4::VARCHAR)) AS v (id, title) WHERE post.id = v.id -- 1 x 2 y => post.id=1 post.id=2
    WITH w AS (SELECT post.id AS id, post.org_id AS org_id, post.title AS title FROM post WHERE post.org_id = $1::BIGINT) SELECT note.id FROM note JOIN w ON w.id = note.post_id -- 5 => 5
    SELECT count(*) AS count_1 FROM (SELECT post.id AS post_id, post.org_id AS post_org_id, post.title AS post_title FROM post WHERE post.org_id = $1::BIGINT) AS anon_1 -- 5 => 5`,
  Rails: `
    SELECT "post".* FROM "post" WHERE "post"."org_id" = $1 AND "post"."id" = $2 LIMIT $3 -- 5 1 1 => 5
    SELECT 1 AS one FROM "org" WHERE "org"."slug" = $1 AND "org"."id" != $2 LIMIT $3 -- acme 5 1 => org.slug=acme
    SELECT "post".* FROM "post" WHERE 1=0 => nobody
    SELECT "post".* FROM "post" WHERE ("post"."org_id" = $1 OR 1=0) -- 5 => 5
    SELECT "note".* FROM "note" WHERE ("note"."post_id" = $1 OR "note"."id" = $2) -- 1 7 => post.id=1 note.id=7
    SELECT DISTINCT "post"."id" FROM "post" LEFT OUTER JOIN "note" ON "note"."post_id" = "post"."id" WHERE "post"."org_id" = $1 LIMIT $2 -- 5 9 => 5
    SELECT COUNT(*) FROM (SELECT 1 AS one FROM "post" WHERE "post"."org_id" = $1 LIMIT $2) subquery_for_count -- 5 9 => 5
    SELECT "post".* FROM (SELECT "post".* FROM "post" WHERE "post"."title" IS NOT NULL) post WHERE "post"."org_id" = $1 -- 5 => 5
    WITH "mine" AS (SELECT "post".* FROM "post" WHERE "post"."org_id" = $1) SELECT "note".* FROM "note" INNER JOIN "mine" ON "mine"."id" = "note"."post_id" -- 5 => 5
    INSERT INTO "post" ("org_id","title") VALUES (5, 'a'), (5, 'b') ON CONFLICT ("org_id","title") DO UPDATE SET "title"=excluded."title" RETURNING "id" => 5
    DELETE FROM "post" WHERE ("post"."org_id", "post"."id") IN (SELECT "post"."org_id", "post"."id" FROM "post" WHERE "post"."org_id" = $1 LIMIT $2) -- 5 9 => 5
    SELECT "post".* FROM "post" WHERE "post"."id" = $1 LIMIT $2 FOR UPDATE -- 1 1 => post.id=1
    INSERT INTO "post" ("id","org_id","title") VALUES (1, 5, 'a') ON CONFLICT ("id") DO UPDATE SET "title"=excluded."title" => open`,
  Prisma: `
    SELECT "public"."tag"."id" FROM "public"."tag" WHERE ("public"."tag"."id" = $1 AND 1=1) LIMIT $2 OFFSET $3 -- ck1 1 0 => tag.id=ck1
    UPDATE "public"."tag" SET "name" = $1 WHERE ("public"."tag"."id" IN ($2) AND 1=1) -- a ck1 => tag.id=ck1
    SELECT "public"."post"."id" FROM "public"."post" WHERE 1=0 OFFSET $1 -- 0 => nobody
    SELECT "public"."post"."id", COALESCE("aggr"."n", 0) FROM "public"."post" LEFT JOIN (SELECT "public"."note"."post_id", COUNT(*) AS "n" FROM "public"."note" WHERE 1=1 GROUP BY "public"."note"."post_id") AS "aggr" ON ("public"."post"."id" = "aggr"."post_id") WHERE "public"."post"."org_id" = $1 OFFSET $2 -- 5 0 => 5
    SELECT "public"."post"."id" FROM "public"."post" WHERE ("public"."post"."org_id" = $1 AND ("public"."post"."id") IN (SELECT "t1"."post_id" FROM "public"."note" AS "t1" WHERE ("t1"."body" = $2 AND "t1"."post_id" IS NOT NULL))) -- 5 a => 5
    SELECT "public"."post"."id" FROM "public"."post" WHERE ("public"."post"."org_id" = $1 AND NOT EXISTS(SELECT "t0"."post_id" FROM "public"."note" AS "t0" WHERE (1=1 AND ("public"."post"."id") = ("t0"."post_id")))) -- 5 => 5
    SELECT "public"."note"."id" FROM "public"."note" LEFT JOIN "public"."post" AS "j0" ON ("j0"."id") = ("public"."note"."post_id") WHERE ("j0"."org_id" = $1 AND ("j0"."id" IS NOT NULL)) -- 5 => 5
    SELECT "t0"."id", "n"."data" FROM "public"."post" AS "t0" LEFT JOIN LATERAL (SELECT COALESCE(JSONB_AGG("t2"."body"), '[]') AS "data" FROM (SELECT "t1".* FROM "public"."note" AS "t1" WHERE "t0"."id" = "t1"."post_id") AS "t2") AS "n" ON true WHERE "t0"."org_id" = $1 -- 5 => 5
    SELECT COUNT(*) FROM (SELECT "public"."post"."id" FROM "public"."post" WHERE "public"."post"."org_id" = $1 OFFSET $2) AS "sub" -- 5 0 => 5
    SELECT "public"."post"."id" FROM "public"."post" WHERE ("public"."post"."org_id" = $1 AND "public"."post"."id" >= (SELECT "public"."post"."id" FROM "public"."post" WHERE ("public"."post"."id") = ($2))) -- 5 1 => 5 post.id=1
    SELECT "public"."post"."id" FROM "public"."post" WHERE (("public"."post"."org_id" = $1 AND "public"."post"."title" = $2) OR ("public"."post"."org_id" = $3 AND "public"."post"."title" = $4)) -- 5 a 5 b => 5
    INSERT INTO "public"."tag" ("id","org_id") VALUES ($1,$2), ($3,$4) -- ck1 5 ck2 5 => 5
    INSERT INTO "public"."tag" ("id","org_id") VALUES ($1,$2) ON CONFLICT DO NOTHING -- ck1 5 => open`,
  Hibernate: `
    select p1_0.id,n1_0.body from post p1_0 left join note n1_0 on p1_0.id=n1_0.post_id where p1_0.id=$1 -- 1 => post.id=1
    select n1_0.id from note n1_0 where n1_0.post_id = any ($1) -- {1,2} => post.id=1 post.id=2
    select n1_0.id from note n1_0 where n1_0.post_id in (select p1_0.id from post p1_0 where p1_0.org_id=$1) -- 5 => 5
    select p1_0.id from post p1_0 left join org o1_0 on o1_0.id=p1_0.org_id where o1_0.slug=$1 -- acme => org.slug=acme
    select p1_0.id,(select count(1) from note n1_0 where p1_0.id=n1_0.post_id) from post p1_0 where p1_0.org_id=$1 offset $2 rows fetch first $3 rows only -- 5 0 9 => 5
    select n1_0.id from (select p1_0.id from post p1_0 where p1_0.org_id=$1 fetch first 3 rows only) d1_0(k) join note n1_0 on n1_0.post_id=d1_0.k -- 5 => 5
    select p1_0.id from post p1_0 where (p1_0.org_id,p1_0.title) in (($1,$2),($3,$4)) for no key update -- 5 a 5 b => 5
    update tag set name=$1 where id=$2 -- a ck1 => tag.id=ck1
    delete from note n1_0 where exists(select 1 from post p1_0 where p1_0.id=n1_0.post_id and p1_0.org_id=$1) -- 5 => 5
    merge into post as t using (select cast($1 as bigint) org_id, cast($2 as text) title) as s on (t.org_id=s.org_id and t.title=s.title) when not matched then insert (org_id, title) values (s.org_id, s.title) when matched then update set title=s.title -- 5 a => 5
    insert into note(post_id,body) select p1_0.id,p1_0.title from post p1_0 where p1_0.org_id=$1 -- 5 => 5`,
}

let server: PostgresServer
let session: Database
let analyzer: Analyzer

beforeAll(async () => {
  server = await startPostgres()
  const database = await server.createDatabase('blog', SCHEMA)
  await install(await database.connect(), TABLES, { keyType: 'bigint', adopt: true })
  session = await database.session('postgres')
  analyzer = new Analyzer(parseCatalog((await value<string>(session, CATALOG_SQL)) ?? ''))
})
afterAll(() => server[Symbol.asyncDispose]())

function outcome(sql: string): string {
  const parameters = sql.split(' -- ')[1]?.split(' ') ?? []
  const named = namedBy(
    analyzer.analyze(sql),
    parameters.map((each) => ({ value: Buffer.from(each), isBinary: false, type: 0 })),
  )
  if (named === undefined) return 'open'
  const keys = named.lookUps.map((each) => each.replace(/.*"(\w+)" where "(\w+)".*'(.*)'.*/, '$1.$2=$3'))
  return [...named.tenants, ...keys].join(' ') || 'nobody'
}

it.each(Object.entries(STATEMENTS))('finds the tenants in the statements of %s', async (_, table) => {
  const lines = table.trim().split(/\n\s*/)
  const statements = lines.map((line) => line.split(' => ')[0] ?? '')
  for (const sql of statements) await session.query(`deallocate all; prepare is_valid as ${sql}`)
  expect(statements.map((sql) => `${sql} => ${outcome(sql)}`)).toEqual(lines)
})
