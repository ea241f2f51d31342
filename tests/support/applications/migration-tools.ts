import { obtainGoose, obtainPrismaMigrate, obtainPython, obtainRuby } from './obtain.ts'
import type { Env } from './obtain.ts'

// Each tool makes `tickets`. Later it adds `size` with a default, fills it for the tickets "old ...", creates and fills `notes`,
// builds the index `by_size` concurrently, and renames `size` to `weight`.

type Files = Readonly<Record<string, string>>

export interface MigrationTool {
  readonly name: string
  readonly obtain: (project: string) => Promise<Env>
  readonly line: string
  /** Its own tables. */
  readonly history: readonly string[]
  readonly first: Files
  readonly later: Files
  /** Replaces what cannot run if no database holds every tenant: the backfill is in SQL, and `notes` stays empty. */
  readonly remedy: Files
  /** SQL that lets it try a migration again that has failed. */
  readonly retry?: string
}

const SQL = {
  first: 'create table tickets (id bigserial primary key, tenant bigint not null, title text not null);',
  column: 'alter table tickets add column size integer not null default 0;',
  backfill: `update tickets set size = length(title) where title like 'old%';`,
  table: `create table notes (id bigserial primary key, tenant bigint not null, ticket_id bigint not null references tickets);
insert into notes (tenant, ticket_id) select tenant, id from tickets where title like 'old%' order by id;`,
  index: 'create index concurrently by_size on tickets (size);',
  rename: 'alter table tickets rename column size to weight;',
}

const EMPTY_TABLE = `create table if not exists notes (id bigserial primary key, tenant bigint not null, ticket_id bigint not null references tickets);`

const django = (number: number, operations: string, more = '', isAtomic = true): Files => ({
  [`shop/migrations/m${number}.py`]: `from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models
${more}
class Migration(migrations.Migration):
    atomic = ${isAtomic ? 'True' : 'False'}
    dependencies = [${number === 1 ? '' : `("shop", "m${number - 1}")`}]
    operations = [${operations}]
`,
})
const djangoModel = (name: string, field: string): string =>
  `migrations.CreateModel("${name}", [("id", models.BigAutoField(primary_key=True)), ("tenant", models.BigIntegerField()), ${field}], {"db_table": "${name}s"})`
const djangoLoop = (body: string): string => `def fill(apps, _):
    for ticket in apps.get_model("shop", "ticket").objects.filter(title__startswith="old").order_by("id"):
        ${body}`

const rails = (number: number, name: string, body: string, more = ''): Files => ({
  [`db/${number}_${name.toLowerCase()}.rb`]: `class ${name} < ActiveRecord::Migration[6.1]
  class Ticket < ActiveRecord::Base; end
  class Note < ActiveRecord::Base; end
  ${more}
  def change
    ${body}
  end
end
`,
})
const RAILS_NOTES =
  'create_table(:notes) { |t| t.bigint :tenant, null: false; t.references :ticket, null: false, foreign_key: true }'
const RAILS_OLD = `Ticket.where("title like 'old%'").find_each`

const alembic = (number: number, ...lines: string[]): Files => ({
  [`versions/${number}.py`]: `import sqlalchemy as sa
from alembic import op
revision, down_revision = "r${number}", ${number === 1 ? 'None' : `"r${number - 1}"`}
def upgrade():
    ${lines.join('\n    ')}
`,
})
const alembicTable = (name: string, column: string): string =>
  `op.create_table("${name}", sa.Column("id", sa.BigInteger, primary_key=True), sa.Column("tenant", sa.BigInteger, nullable=False), sa.Column(${column}, nullable=False))`

const goose = (sql: string): string => `-- +goose Up\n${sql}\n`

export const MIGRATION_TOOLS: readonly MigrationTool[] = [
  {
    name: 'Django',
    obtain: obtainPython,
    line: 'python3 -m django migrate --settings settings',
    history: ['django_migrations'],
    first: {
      'settings.py': `import os
from psycopg.conninfo import conninfo_to_dict
url = conninfo_to_dict(os.environ["DATABASE_URL"])
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": url.pop("dbname"), "OPTIONS": url}}
INSTALLED_APPS = ["shop"]
`,
      'shop/__init__.py': '',
      'shop/migrations/__init__.py': '',
      ...django(1, djangoModel('ticket', '("title", models.TextField())')),
    },
    later: {
      ...django(2, 'migrations.AddField("ticket", "size", models.IntegerField(db_default=0))'),
      ...django(3, 'migrations.RunPython(fill)', djangoLoop('ticket.size = len(ticket.title); ticket.save()')),
      ...django(4, djangoModel('note', '("ticket", models.ForeignKey("shop.ticket", models.CASCADE))')),
      ...django(5, 'migrations.RunPython(fill)', djangoLoop('ticket.note_set.create(tenant=ticket.tenant)')),
      ...django(6, 'AddIndexConcurrently("ticket", models.Index(fields=["size"], name="by_size"))', '', false),
      ...django(7, 'migrations.RenameField("ticket", "size", "weight")'),
    },
    remedy: {
      ...django(
        3,
        'migrations.RunPython(fill)',
        `def fill(apps, _):
    apps.get_model("shop", "ticket").objects.filter(title__startswith="old").update(size=models.functions.Length("title"))`,
      ),
      ...django(5, ''),
    },
  },
  {
    name: 'Rails',
    obtain: obtainRuby,
    line: 'ruby migrate.rb',
    history: ['schema_migrations', 'ar_internal_metadata'],
    first: {
      // What `db:migrate` calls.
      'migrate.rb': `require 'active_record'
ActiveRecord::Base.establish_connection
ActiveRecord::MigrationContext.new('db', ActiveRecord::SchemaMigration).migrate
`,
      ...rails(1, 'First', 'create_table(:tickets) { |t| t.bigint :tenant, null: false; t.text :title, null: false }'),
    },
    later: {
      ...rails(2, 'Size', 'add_column :tickets, :size, :integer, default: 0, null: false'),
      ...rails(3, 'Backfill', `${RAILS_OLD} { |ticket| ticket.update!(size: ticket.title.length) }`),
      ...rails(
        4,
        'Notes',
        `${RAILS_NOTES}
    ${RAILS_OLD} { |ticket| Note.create!(tenant: ticket.tenant, ticket_id: ticket.id) }`,
      ),
      ...rails(
        5,
        'Index',
        `add_index :tickets, :size, name: 'by_size', algorithm: :concurrently`,
        'disable_ddl_transaction!',
      ),
      ...rails(6, 'Weight', 'rename_column :tickets, :size, :weight'),
    },
    remedy: {
      ...rails(3, 'Backfill', `Ticket.where("title like 'old%'").update_all('size = length(title)')`),
      ...rails(4, 'Notes', RAILS_NOTES),
    },
  },
  {
    name: 'Alembic',
    obtain: obtainPython,
    line: 'python3 -m alembic upgrade head',
    history: ['alembic_version'],
    first: {
      'alembic.ini': '[alembic]\nscript_location = .\n',
      'env.py': `import os
import sqlalchemy as sa
from alembic import context
with sa.create_engine(os.environ["DATABASE_URL"]).connect() as connection:
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()
`,
      ...alembic(1, alembicTable('tickets', '"title", sa.Text')),
    },
    later: {
      ...alembic(2, 'op.add_column("tickets", sa.Column("size", sa.Integer, nullable=False, server_default="0"))'),
      ...alembic(
        3,
        'tickets = sa.Table("tickets", sa.MetaData(), autoload_with=op.get_bind())',
        'for row in op.get_bind().execute(tickets.select().where(tickets.c.title.like("old%")).order_by("id")).all():',
        '    op.get_bind().execute(tickets.update().filter_by(id=row.id).values(size=len(row.title)))',
      ),
      ...alembic(
        4,
        alembicTable('notes', '"ticket_id", sa.BigInteger, sa.ForeignKey("tickets.id")'),
        `op.execute("${SQL.table.split('\n')[1]}")`,
      ),
      ...alembic(
        5,
        'with op.get_context().autocommit_block():',
        '    op.create_index("by_size", "tickets", ["size"], postgresql_concurrently=True)',
      ),
      ...alembic(6, 'op.alter_column("tickets", "size", new_column_name="weight")'),
    },
    remedy: {
      ...alembic(3, `op.execute("${SQL.backfill}")`),
      ...alembic(4, alembicTable('notes', '"ticket_id", sa.BigInteger, sa.ForeignKey("tickets.id")')),
    },
  },
  {
    name: 'Prisma',
    obtain: obtainPrismaMigrate,
    line: 'prisma migrate deploy',
    history: ['_prisma_migrations'],
    first: {
      'schema.prisma': 'datasource db {\n  provider = "postgresql"\n  url = env("DATABASE_URL")\n}\n',
      'migrations/0_first/migration.sql': SQL.first,
    },
    later: Object.fromEntries(
      Object.entries(SQL).map(([name, sql], at) => [`migrations/${at}_${name}/migration.sql`, sql]),
    ),
    remedy: { 'migrations/3_table/migration.sql': EMPTY_TABLE },
    // What `prisma migrate resolve --rolled-back` does, which needs the native engine.
    retry: `update _prisma_migrations set rolled_back_at = now() where migration_name = '3_table'`,
  },
  {
    name: 'goose',
    obtain: obtainGoose,
    line: 'goose',
    history: ['goose_db_version'],
    first: { '1_first.sql': goose(SQL.first) },
    // The third is in `goose/main.go`.
    later: {
      '2_column.sql': goose(SQL.column),
      '4_table.sql': goose(SQL.table),
      '5_index.sql': `-- +goose NO TRANSACTION\n${goose(SQL.index)}`,
      '6_rename.sql': goose(SQL.rename),
    },
    remedy: { '3_backfill.sql': goose(SQL.backfill), '4_table.sql': goose(EMPTY_TABLE) },
  },
]
