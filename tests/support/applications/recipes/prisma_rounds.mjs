import { createInterface } from 'node:readline'
import { PrismaPg } from '@prisma/adapter-pg'
import { PrismaClient } from './client/index.js'
import { withTenant } from './tenant.mjs'

const lines = createInterface(process.stdin)[Symbol.asyncIterator]()
const ask = async (question) => (process.stdout.write(`${question}\n`), (await lines.next()).value)
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }) })

for (let name; (name = await ask('name?'));) {
  await prisma.users.create({ data: { name } })
  for (const tenant of [11, 21]) {
    await withTenant(prisma, tenant, async (tx) => {
      const user = await tx.users.findUniqueOrThrow({ where: { name } })
      // The errors of models and of raw queries differ.
      if ((await ask('write?')) === 'raw')
        await tx.$executeRaw`insert into tickets (tenant, user_id) values (${tenant}, ${user.id})`
      else await tx.tickets.create({ data: { tenant, user_id: user.id } })
      await ask('commit?')
    })
  }
}
await prisma.$disconnect()
