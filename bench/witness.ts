/**
 * Puts on two servers with a witness that is 40 ms away, beside two servers without one.
 *
 * Usage: npm run bench -- witness [--rounds 5] [--seconds 3]
 * Both clusters run in network namespaces, so it needs root and Python. They take turns, and the figures are medians.
 */

import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { AddressSite } from '../test/support/address/site.ts'
import { addressNeeds } from '../test/support/address/unit.ts'
import { unmet } from '../test/support/requires.ts'
import { circumstances, median, say, writeResults } from './lib/figures.ts'
import { runInScratch, stopAtEnd } from './lib/processes.ts'
import { countOf } from './lib/words.ts'

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, seconds: { type: 'string', default: '3' } },
})
const [rounds, seconds] = [countOf('--rounds', values.rounds), countOf('--seconds', values.seconds)]
const loads = ['--size 4KiB --parallel 1', '--size 4KiB --parallel 32', '--size 4MiB --parallel 4']

async function startPair(root: string, hasWitness: boolean): Promise<AddressSite> {
  const site = new AddressSite()
  stopAtEnd(() => site.stop())
  mkdirSync(root)
  await site.start(root, 2)
  if (hasWitness) await site.addWitness(root, 40)
  await site.lead(site.first)
  return site
}

async function putsPerSecond({ first }: AddressSite, load: string): Promise<number> {
  const text = await first.ok(`bench put ${load} --write quorum --time ${seconds}s --no-baselines --json`)
  return (JSON.parse(text) as { runs: [{ perSecond: number }] }).runs[0].perSecond
}

await runInScratch(tmpdir(), async (scratch) => {
  const missing = unmet([...addressNeeds(), 'python3'])
  if (missing.length > 0) throw new Error(`this benchmark needs ${missing.join(', ')}`)
  const sites = [await startPair(join(scratch, 'with'), true), await startPair(join(scratch, 'without'), false)]
  const rows = []
  for (const load of loads) {
    const turns = sites.map((site) => ({ site, rates: [] as number[] }))
    for (let round = 0; round < rounds; round++)
      for (const { site, rates } of round % 2 === 0 ? turns : turns.toReversed())
        rates.push(await putsPerSecond(site, load))
    rows.push({ load, samples: turns.map(({ rates }) => rates) })
  }
  const cells = rows.map(({ load, samples }) => {
    const [withOne = 0, without = 0] = samples.map(median)
    return [load, withOne.toFixed(0), without.toFixed(0), (withOne / without).toFixed(2)]
  })
  process.stdout.write(`${table(['PUTS A SECOND', 'WITNESS', 'NONE', 'RATIO'], cells)}\n`)
  say(`results in ${writeResults('witness', { ...circumstances(), rounds, seconds, rows })}`)
})
