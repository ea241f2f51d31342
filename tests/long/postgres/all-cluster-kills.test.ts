// In this stage, it runs all its cases.
import '../../world/postgres/cluster.test.ts'
