/**
 * Start, health, scrub and repair on modelled spinning disks of 16 TB.
 *
 * Usage: npm run bench -- spindle [--part start,load,replicas,4+2] [--extents 6000,60000] [--mib 256] [--object-mib 16]
 * Disk time is virtual, so only the CPU time of a start depends on the machine.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { runInScratch } from './lib/processes.ts'
import { countOf, countsOf, wordsOf } from './lib/words.ts'
import { drive } from './spindle/drive.ts'
import { measureLoad, measureStart } from './spindle/engine.ts'
import { measureRepair } from './spindle/repair.ts'

const known = ['start', 'load', 'replicas', '4+2'] as const
const { values } = parseArgs({
  options: {
    part: { type: 'string', default: known.join(',') },
    extents: { type: 'string', default: '6000,60000' },
    mib: { type: 'string', default: '256' },
    'object-mib': { type: 'string', default: '16' },
  },
})
const parts = wordsOf('--part', values.part, known)
const extentCounts = countsOf('--extents', values.extents)
const diskBytes = countOf('--mib', values.mib) * 2 ** 20
const objectSizes = countsOf('--object-mib', values['object-mib']).map((mib) => mib * 2 ** 20)

await runInScratch(tmpdir(), async (scratch) => {
  const runs: object[] = []
  for (const part of parts) {
    const add = (found: readonly object[]): void => {
      for (const run of found) say(`${part}: ${JSON.stringify(run)}`)
      runs.push(...found.map((run) => ({ part, ...run })))
    }
    if (part === 'start') for (const count of extentCounts) add(await measureStart(join(scratch, `${count}`), count))
    else if (part === 'load') add([await measureLoad(1), await measureLoad(16), await measureLoad(16, 5)])
    else
      for (const objectBytes of objectSizes)
        add(await measureRepair({ scheme: part, objectBytes, diskBytes }, ['steady', 'saturating']))
  }
  say(`results in ${writeResults('spindle', { ...circumstances(), drive, runs })}`)
})
