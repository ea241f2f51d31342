import { relative } from 'node:path'
import type { Reporter, TestCase, TestModule, Vitest } from 'vitest/node'

import { recordResult, RESULTS_VARIABLE } from './results.ts'
import { isLeftOut } from './vitest-report.ts'

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1).padStart(7)} s`
const fileOf = (module: TestModule): string => relative(module.project.config.root, module.moduleId)

/**
 * A reporter for vitest. It records the result of each file as soon as the file ends, so that an interrupted run keeps its
 * progress. At the end it prints the wall and CPU time of each file. Much wall time with little CPU time means that a test waits.
 */
export default class FileReporter implements Reporter {
  #vitest: Vitest | undefined

  onInit(vitest: Vitest): void {
    this.#vitest = vitest
  }

  /** Vitest prints the causes only when the stage ends, which can be half an hour later. */
  onTestCaseResult(test: TestCase): void {
    for (const { message } of test.result().errors ?? [])
      process.stdout.write(`failed: ${fileOf(test.module)} > ${test.fullName}\n${message}\n`)
  }

  onTestModuleEnd(module: TestModule): void {
    for (const { message } of [module, ...module.children.allSuites()].flatMap((suite) => suite.errors()))
      process.stdout.write(`failed: ${fileOf(module)}\n${message}\n`)
    this.#record(module)
  }

  #record(module: TestModule): void {
    const path = process.env[RESULTS_VARIABLE]
    if (!path) return
    const isComplete = ![...module.children.allSuites()].some(({ name }) => isLeftOut(name))
    const hasPassed = module.state() === 'passed' && isComplete && !this.#mayHaveThrown(module)
    recordResult(path, { file: fileOf(module), passed: hasPassed ? [...module.children.allTests('passed')].length : 0 })
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    // An unhandled error can arrive after its file has been recorded.
    for (const module of modules) if (this.#mayHaveThrown(module)) this.#record(module)
    const lines = modules
      .map((module) => ({ file: fileOf(module), wallMs: 0, cpuMs: 0, ...module.meta().cost }))
      .filter(({ wallMs }) => wallMs > 0)
      .toSorted((left, right) => left.wallMs - right.wallMs)
      .map(({ file, wallMs, cpuMs }) => `${seconds(wallMs)} wall ${seconds(cpuMs)} CPU  ${file}\n`)
    process.stdout.write(lines.join(''))
  }

  /** Whether an unhandled error comes from this file, or from an unknown one. */
  #mayHaveThrown({ moduleId }: TestModule): boolean {
    const errors = (this.#vitest?.state.getUnhandledErrors() ?? []) as { VITEST_TEST_PATH?: string }[]
    return errors.some((error) => (error.VITEST_TEST_PATH ?? moduleId) === moduleId)
  }
}
