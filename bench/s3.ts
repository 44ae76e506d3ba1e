/**
 * The S3 gateway against MinIO, SeaweedFS and Garage, and its peak memory.
 *
 * Usage: npm run bench -- s3 [--stores holdfast,remote,secure,minio,seaweedfs,garage] [--cells put-4k,list] [--rounds 5]
 *          [--seconds 3] [--warm 20] [--before CHECKOUT] [--workers 1]
 *        npm run bench -- s3 --part memory [--cases object,busy] [--size 10GiB] [--replicas 3] [--seconds 10]
 * bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { parseBytes } from '../src/config/units.ts'
import { StoreError } from '../src/model/errors.ts'
import { quote } from '../src/model/names.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { runInScratch } from './lib/processes.ts'
import { countOf, wordOf, wordsOf } from './lib/words.ts'
import { cells } from './s3/cells.ts'
import { caseNames, measureMemory } from './s3/memory.ts'
import { measureSpeed, storeNames } from './s3/speed.ts'

function positive(option: string, text: string, value: number | undefined, example: string): number {
  if (value !== undefined && Number.isFinite(value) && value > 0) return value
  throw new StoreError('USAGE', `${option} ${quote(text)} is not valid: write for example ${example}`)
}

const secondsOf = (option: string, text: string): number => positive(option, text, Number(text), '3 or 0.5')

const cellNames = cells.map(({ name }) => name)
const { values } = parseArgs({
  options: {
    part: { type: 'string', default: 'speed' },
    stores: { type: 'string', default: storeNames.join(',') },
    cells: { type: 'string', default: cellNames.join(',') },
    cases: { type: 'string', default: caseNames.join(',') },
    rounds: { type: 'string', default: '5' },
    before: { type: 'string' },
    seconds: { type: 'string' },
    warm: { type: 'string', default: '20' },
    workers: { type: 'string', default: '1' },
    replicas: { type: 'string', default: '3' },
    size: { type: 'string', default: '10GiB' },
  },
})
const part = wordOf('--part', values.part, ['speed', 'memory'])
const chosenCells = wordsOf('--cells', values.cells, cellNames)
const common = {
  seconds: secondsOf('--seconds', values.seconds ?? (part === 'speed' ? '3' : '10')),
  workers: countOf('--workers', values.workers),
}
const speed = {
  ...common,
  stores: [...wordsOf('--stores', values.stores, storeNames)],
  cells: cells.filter(({ name }) => chosenCells.has(name)),
  rounds: countOf('--rounds', values.rounds),
  warmSeconds: secondsOf('--warm', values.warm),
}
const memory = {
  ...common,
  cases: [...wordsOf('--cases', values.cases, caseNames)],
  replicas: Number(wordOf('--replicas', values.replicas, ['2', '3'])),
  objectBytes: positive('--size', values.size, parseBytes(values.size), '10GiB'),
}

await runInScratch(tmpdir(), async (scratch) => {
  const results =
    part === 'speed'
      ? { plan: speed, runs: await measureSpeed(scratch, { ...speed, before: values.before }) }
      : { plan: memory, runs: await measureMemory(join(scratch, 'holdfast'), memory) }
  say(`results in ${writeResults(`s3-${part}`, { ...circumstances(), ...results })}`)
})
