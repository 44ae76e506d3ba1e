/**
 * The outage through the floating address when the machine with the address and the meta leader fails or stops.
 *
 * Usage: npm run bench -- address [--faults silent-machine,stop,...] [--runs 3] [--idle-seconds 20]
 * It runs three servers and keepalived in network namespaces, so it needs root. bench/README.md describes the method.
 */

import { tmpdir } from 'node:os'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { addressFaults, runFault } from '../test/support/address/faults.ts'
import { AddressSite, floating } from '../test/support/address/site.ts'
import { addressNeeds } from '../test/support/address/unit.ts'
import { unmet } from '../test/support/requires.ts'
import { circumstances, median, pause, say, writeResults } from './lib/figures.ts'
import { runInScratch, stopAtEnd } from './lib/processes.ts'
import { familyOf, type Idle, idleOf } from './lib/usage.ts'
import { countOf, wordsOf } from './lib/words.ts'

interface Row {
  readonly fault: string
  readonly outagesMs: number[]
  readonly failures: string[]
  acknowledged: number
  lost: number
}

const goalMs = 3000
const { values } = parseArgs({
  options: {
    faults: { type: 'string', default: Object.keys(addressFaults).join(',') },
    runs: { type: 'string', default: '3' },
    'idle-seconds': { type: 'string', default: '20' },
  },
})
const faults = [...wordsOf('--faults', values.faults, Object.keys(addressFaults))]
const runs = countOf('--runs', values.runs)
const idleSeconds = countOf('--idle-seconds', values['idle-seconds'])

/** The sums of the three machines. */
async function measureIdle({ servers }: AddressSite, when: string): Promise<Record<'servers' | 'units', Idle>> {
  await pause(idleSeconds * 1000)
  // The first two processes enter the machine.
  const measure = (part: 'program' | 'unit'): Promise<Idle> =>
    idleOf(
      servers.flatMap((server) => familyOf(server[part]!.child.pid!).slice(2)),
      idleSeconds,
    )
  const [own, units] = await Promise.all([measure('program'), measure('unit')])
  const show = ({ cpuPercent, pssMiB }: Idle): string =>
    `${cpuPercent.toFixed(2)} % of a core, ${pssMiB.toFixed(1)} MiB`
  say(`at rest ${when}: three servers ${show(own)}; three units ${show(units)}`)
  return { servers: own, units }
}

function verdictOf({ fault, outagesMs, failures, lost }: Row): string {
  if (lost > 0) return 'MISSED: no write lost'
  if (addressFaults[fault]!.isPlanned) return `${failures.length === 0 ? 'met' : 'MISSED'}: no failed request`
  return `${Math.max(...outagesMs) < goalMs ? 'met' : 'MISSED'}: under ${goalMs} ms`
}

await runInScratch(tmpdir(), async (scratch) => {
  const missing = unmet(addressNeeds())
  if (missing.length > 0) throw new Error(`this benchmark needs ${missing.join(', ')}`)
  const site = new AddressSite()
  stopAtEnd(() => site.stop())
  await site.start(scratch)
  site.startUnits()
  const unset = await measureIdle(site, 'without an address')
  say(await site.first.cli(`address set ${floating}`))
  const idle = { unset, set: await measureIdle(site, 'with the address') }
  const rows = faults.map((fault): Row => ({ fault, outagesMs: [], failures: [], acknowledged: 0, lost: 0 }))
  for (let run = 1; run <= runs; run++) {
    for (const row of rows) {
      // Each run meets the checks at another point of their interval.
      const { outageMs, failures, acknowledged, lost } = await runFault(site, row.fault, 3000 + Math.random() * 1000)
      say(`${row.fault}, run ${run}: ${Math.round(outageMs)} ms, ${failures.length} failed requests`)
      row.outagesMs.push(Math.round(outageMs))
      row.failures.push(...failures)
      row.acknowledged += acknowledged
      row.lost += lost.length
    }
  }
  const cells = rows.map((row) => {
    const figures = [median(row.outagesMs), Math.max(...row.outagesMs), row.acknowledged, row.failures.length, row.lost]
    return [row.fault, ...figures.map(String), verdictOf(row)]
  })
  process.stdout.write(`${table(['FAULT', 'OUTAGE MS', 'WORST MS', 'WRITES', 'FAILED', 'LOST', 'GOAL'], cells)}\n`)
  if (rows.some(({ lost }) => lost > 0)) process.exitCode = 1
  say(`results in ${writeResults('address', { ...circumstances(), runs, idleSeconds, idle, rows })}`)
})
