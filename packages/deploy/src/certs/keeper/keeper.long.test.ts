// In this stage, it runs all its cases.
import './keeper.alone.test.ts'
