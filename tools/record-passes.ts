/** `npm run test:record -- [FILE...]`: copies the newest pass of each part into the committed record. */

import { existsSync } from 'node:fs'
import { readCosts } from './suite/costs.ts'
import { findTestFiles, stages } from './suite/parts.ts'
import { committedPassesPath, localPassesPath, mergePasses } from './suite/record/passes.ts'
import { releaseNames } from './suite/select/release.ts'

const sources = process.argv.length > 2 ? process.argv.slice(2) : [localPassesPath]
const missing = sources.find((path) => !existsSync(path))
if (missing === undefined) {
  const inputs = { files: findTestFiles('.'), costs: readCosts(), mochaArgs: [] }
  const names = Object.values(stages).flatMap((stage) => stage(inputs).map(({ name }) => name))
  const count = mergePasses(committedPassesPath, sources, new Set([...names, ...releaseNames()]))
  process.stdout.write(`${committedPassesPath} has the passes of ${count} parts: commit it\n`)
} else {
  process.stderr.write(`test:record: ${missing} does not exist\nusage: npm run test:record -- [FILE...]\n`)
  process.exitCode = 2
}
