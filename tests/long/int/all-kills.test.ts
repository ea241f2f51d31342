// In this stage, it runs all its cases.
import '../../int/postgres/kills.test.ts'
