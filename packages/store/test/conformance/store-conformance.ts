import { afterAll, beforeAll, describe } from 'vitest'
import type { SuiteContext } from './context.ts'
import { electionSuite } from './election-suite.ts'
import { readSuite } from './read-suite.ts'
import { txnSuite } from './txn-suite.ts'
import { watchSuite } from './watch-suite.ts'
import type { StoreTestbed, TestbedClient } from './testbed.ts'
import { writeFaultSuite } from './write-fault-suite.ts'

/** Tests for every implementation of `Store`. One environment serves the whole suite; each test has its own keys. */
export function storeConformance(name: string, createTestbed: () => Promise<StoreTestbed>): void {
  describe(`store: ${name}`, () => {
    let testbed: StoreTestbed | undefined
    let main: TestbedClient | undefined
    let prefixes = 0
    beforeAll(async () => {
      testbed = await createTestbed()
      main = await testbed.client()
    })
    afterAll(async () => {
      await testbed?.[Symbol.asyncDispose]()
    })
    const made = <T>(value: T | undefined): T => {
      if (value === undefined) throw new Error('the testbed is not there')
      return value
    }
    const context: SuiteContext = {
      testbed: () => made(testbed),
      main: () => made(main),
      prefix: () => `/t${++prefixes}/`,
    }
    txnSuite(context)
    readSuite(context)
    watchSuite(context)
    writeFaultSuite(context)
    electionSuite(context)
  })
}
