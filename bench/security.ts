/**
 * The cost of TLS and authorization: a cluster in mode `required` against an open one and against bare Node.js TLS.
 *
 * Usage: npm run bench -- security [--part small,large] [--rounds 5] [--seconds 3] [--before CHECKOUT]
 * All stores stay up and take turns in each round, and the medians are reported. `--before` adds an open cluster of
 * another built checkout, which shows whether mode `off` has become slower.
 */

import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { runTlsLoad, runTlsServer, startBareTls } from './data/bare-tls.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { startHoldfast } from './data/holdfast-store.ts'
import { runInScratch } from './lib/processes.ts'
import { measureRows, type Row, showRows } from './data/rows.ts'
import type { Work } from './data/store.ts'
import { countOf, wordsOf } from './lib/words.ts'

const loads = {
  small: { bytes: 4 << 10, inFlight: 64 },
  large: { bytes: 4 << 20, inFlight: 16 },
} as const
const warmSeconds = 6
const recycledBytesMin = 1 << 20

async function main(): Promise<never> {
  const { values } = parseArgs({
    options: {
      part: { type: 'string', default: 'small,large' },
      rounds: { type: 'string', default: '5' },
      seconds: { type: 'string', default: '3' },
      before: { type: 'string' },
    },
  })
  const parts = wordsOf('--part', values.part, ['small', 'large'])
  const rounds = countOf('--rounds', values.rounds)
  const seconds = countOf('--seconds', values.seconds)
  return runInScratch(tmpdir(), async (scratch) => {
    const stores = [
      await startHoldfast(join(scratch, 'required'), {
        name: 'required',
        port: 17_400,
        secure: true,
        recycledBytesMin,
      }),
      await startHoldfast(join(scratch, 'off'), { name: 'off', port: 17_600, recycledBytesMin }),
      await startBareTls(),
    ]
    if (values.before !== undefined) {
      const cli = resolve(values.before, 'dist/src/main/cli.js')
      const options = { name: 'off, before', port: 17_800, cli, recycledBytesMin }
      stores.push(await startHoldfast(join(scratch, 'before'), options))
    }
    const rows: Row[] = []
    for (const part of parts) {
      for (const kind of ['put', 'get'] as const) {
        const work: Work = { ...loads[part], kind, seconds, write: 'all', chunks: false }
        const measured = await measureRows(stores, work, rounds, warmSeconds)
        rows.push(...measured)
        process.stdout.write(`${showRows(measured)}\n`)
      }
    }
    say(`results in ${writeResults('security', { ...circumstances(), rounds, rows })}`)
  })
}

const [role, task = ''] = process.argv.slice(2)
if (role === '--tls-server') runTlsServer()
else if (role === '--tls-load') await runTlsLoad(task)
else await main()
