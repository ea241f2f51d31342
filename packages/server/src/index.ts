export { countBuffersAsHeap } from './heap.ts'
export { MAIN } from './paths.ts'
export { meridianProgram } from './program.ts'
export { regionLacks, worldDefaults } from './world.ts'
