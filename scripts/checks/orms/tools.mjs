// The drivers and ORMs of `npm run check:orms`. Each has:
// - `section`: its heading in the guide, and `types`: the declarations of the names that its block uses
// - `packages`: the versions to install
// - `open`: connects, and returns those `names`, the `pool` that is no transaction, `migrate` and `close`
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const PG = { pg: '8.23.1', '@types/pg': '8.23.1' }

const postgresJs = (name, section, module, version) => ({
  name,
  section,
  packages: { [module]: version },
  types: `import type { Sql } from '${module}'; declare const sql: Sql`,
  async open({ url }) {
    const sql = (await import(module)).default(url)
    return { names: { sql }, pool: sql, migrate: (script) => sql.unsafe(script), close: () => sql.end() }
  },
})

const drizzle = (name, driver, packages) => ({
  name,
  section: 'Drizzle',
  packages: { ...packages, 'drizzle-orm': '0.45.4' },
  types: `import { drizzle } from 'drizzle-orm/${driver}'; import { pgTable, text } from 'drizzle-orm/pg-core'
    const [db, orders] = [drizzle(''), pgTable('orders', { id: text(), email: text() })]`,
  async open({ url, folder }) {
    const { pgTable, text } = await import('drizzle-orm/pg-core')
    const db = (await import(`drizzle-orm/${driver}`)).drizzle(url)
    return {
      names: { db, orders: pgTable('orders', { id: text(), email: text() }) },
      pool: db,
      async migrate(script) {
        const entries = [{ idx: 0, when: 1, tag: '0000_troupe', breakpoints: true }]
        write(folder, { 'meta/_journal.json': JSON.stringify({ entries }), '0000_troupe.sql': script })
        await (await import(`drizzle-orm/${driver}/migrator`)).migrate(db, { migrationsFolder: folder })
      },
      close: () => db.$client.end(),
    }
  },
})

export const TOOLS = [
  {
    name: 'pg',
    section: 'pg',
    packages: PG,
    types: "import type { PoolClient } from 'pg'; declare const client: PoolClient",
    async open({ url }) {
      const pool = new (await import('pg')).Pool({ connectionString: url })
      const client = await pool.connect()
      return {
        names: { client },
        pool,
        async around(block) {
          await client.query('BEGIN')
          try {
            await block()
            await client.query('COMMIT')
          } catch (error) {
            await client.query('ROLLBACK')
            throw error
          }
        },
        migrate: (script) => pool.query(script),
        async close() {
          client.release()
          await pool.end()
        },
      }
    },
  },
  postgresJs('postgres.js', 'postgres.js', 'postgres', '4.4.0'),
  postgresJs('postgres.js 3', 'postgres.js', 'postgres3', 'npm:postgres@3.4.12'),
  drizzle('Drizzle', 'node-postgres', PG),
  drizzle('Drizzle on postgres.js', 'postgres-js', { postgres: '4.4.0' }),
  {
    name: 'Kysely',
    section: 'Kysely',
    packages: { ...PG, kysely: '0.28.21' },
    types: "import type { Kysely } from 'kysely'; declare const db: Kysely<{ orders: typeof order }>",
    async open({ url }) {
      const { CamelCasePlugin, Kysely, Migrator, PostgresDialect, sql } = await import('kysely')
      const pool = new (await import('pg')).Pool({ connectionString: url })
      const db = new Kysely({ dialect: new PostgresDialect({ pool }), plugins: [new CamelCasePlugin()] })
      return {
        names: { db },
        pool: db,
        async migrate(script) {
          const provider = { getMigrations: async () => ({ troupe: { up: (db) => sql.raw(script).execute(db) } }) }
          const { error } = await new Migrator({ db, provider }).migrateToLatest()
          if (error !== undefined) throw error
        },
        close: () => db.destroy(),
      }
    },
  },
  {
    name: 'Knex',
    section: 'Knex',
    packages: { ...PG, knex: '3.3.0' },
    types: "import type { Knex } from 'knex'; declare const knex: Knex",
    async open({ url }) {
      const knex = (await import('knex')).default({ client: 'pg', connection: url })
      const migrate = (script) =>
        knex.migrate.latest({
          migrationSource: {
            getMigrations: async () => ['troupe'],
            getMigrationName: (name) => name,
            getMigration: async () => ({ up: (knex) => knex.raw(script), down: async () => {} }),
          },
        })
      return { names: { knex }, pool: knex, migrate, close: () => knex.destroy() }
    },
  },
  {
    name: 'Prisma',
    section: 'Prisma',
    packages: { prisma: '7.10.1', '@prisma/client': '7.10.1', '@prisma/adapter-pg': '7.10.1' },
    types: "import type { PrismaClient } from './client/client.ts'; declare const prisma: PrismaClient",
    async open({ url, folder, skip }) {
      write(folder, {
        'prisma.config.mjs': `export default ${JSON.stringify({ schema: 'schema.prisma', datasource: { url } })}`,
        'schema.prisma': `generator client {\nprovider = "prisma-client"\noutput = "client"\nimportFileExtension = "ts"\n}
          datasource db {\nprovider = "postgresql"\n}
          model Order {\nid String @id\nemail String\n@@map("orders")\n}`,
      })
      // Only `migrate` runs the native engine, but each command would download it unless this variable names a file.
      const engine = process.env.PRISMA_SCHEMA_ENGINE_BINARY
      const env = { ...process.env, CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: engine ?? process.execPath }
      const cli = fileURLToPath(new URL('node_modules/prisma/build/index.js', import.meta.url))
      const run = (...words) => execFileSync(process.execPath, [cli, ...words], { cwd: folder, env, stdio: 'pipe' })
      run('generate')
      const { PrismaClient } = await import(pathToFileURL(join(folder, 'client', 'client.ts')))
      const { PrismaPg } = await import('@prisma/adapter-pg')
      const transactionOptions = { maxWait: 60_000, timeout: 60_000 }
      const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }), transactionOptions })
      return {
        names: { prisma },
        pool: prisma,
        async migrate(script) {
          if (engine === undefined) {
            skip('`prisma migrate` needs PRISMA_SCHEMA_ENGINE_BINARY, so $executeRawUnsafe runs the script')
            return prisma.$executeRawUnsafe(script)
          }
          write(folder, { 'migrations/0_troupe/migration.sql': script })
          run('migrate', 'deploy')
        },
        close: () => prisma.$disconnect(),
      }
    },
  },
  {
    name: 'TypeORM',
    section: 'TypeORM',
    packages: { ...PG, typeorm: '1.1.4' },
    types: `import type { DataSource, EntitySchema } from 'typeorm'
      declare const dataSource: DataSource, Order: EntitySchema<typeof order>`,
    async open({ url }) {
      const { DataSource, EntitySchema } = await import('typeorm')
      const columns = { id: { type: 'text', primary: true }, email: { type: 'text' } }
      const Order = new EntitySchema({ name: 'orders', columns })
      const dataSource = await new DataSource({ type: 'postgres', url, entities: [Order] }).initialize()
      return {
        names: { dataSource, Order },
        pool: dataSource,
        async migrate(script) {
          class Troupe1800000000000 {
            up = (queryRunner) => queryRunner.query(script)
          }
          const migrations = [Troupe1800000000000]
          const migrating = await new DataSource({ type: 'postgres', url, migrations }).initialize()
          await migrating.runMigrations().finally(() => migrating.destroy())
        },
        close: () => dataSource.destroy(),
      }
    },
  },
  postgresJs('a wrapper', 'Another tool', 'postgres', '4.4.0'),
]

export function write(folder, files) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
}
