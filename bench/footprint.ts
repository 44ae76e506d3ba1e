/**
 * What a store takes at rest and how soon it starts, against MinIO, SeaweedFS and Garage.
 *
 * Usage: npm run bench -- footprint [--part start,idle,ls,put-r] [--stores holdfast,single,minio,seaweedfs,garage]
 * [--before CHECKOUT] [--rounds 3] [--seconds 10] [--files 5000,50000]
 * Each measurement has a new store, alone on the machine. bench/README.md describes the method.
 */

import { readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { idleAfterSeconds, measureIdle, measureLs, measureStart, measureTreePut } from './footprint/parts.ts'
import { type Footprint, showFootprints } from './footprint/report.ts'
import { holdfastSubject, peerSubject, type Subject } from './footprint/subjects.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { alone, binPath, runInScratch } from './lib/processes.ts'
import { checkoutOf, countOf, countsOf, wordsOf } from './lib/words.ts'
import { isInstalled, s3Peers } from './peers/s3-peers.ts'

const partNames = ['start', 'idle', 'ls', 'put-r'] as const
const storeNames = ['holdfast', 'single', ...s3Peers] as const

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: partNames.join(',') },
    stores: { type: 'string', default: storeNames.join(',') },
    before: { type: 'string' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '10' },
    files: { type: 'string', default: '5000' },
  },
})
const parts = wordsOf('--part', values.part, partNames)
const chosen = wordsOf('--stores', values.stores, storeNames)
const rounds = countOf('--rounds', values.rounds)
const seconds = countOf('--seconds', values.seconds)
const fileCounts = countsOf('--files', values.files)
const before = values.before === undefined ? undefined : checkoutOf('--before', values.before)

// `npm run bench` sets this for the benchmarks' own load. A user's shell does not.
delete process.env['UV_THREADPOOL_SIZE']

function programOf(checkout: string): string {
  const { bin } = JSON.parse(readFileSync(resolve(checkout, 'package.json'), 'utf8')) as { bin: { holdfast: string } }
  return resolve(checkout, bin.holdfast)
}

function subjectsOf(): Subject[] {
  return [
    ...(chosen.has('holdfast') ? [holdfastSubject('holdfast', binPath)] : []),
    ...(chosen.has('single') ? [holdfastSubject('single', binPath, true)] : []),
    ...(before === undefined ? [] : [holdfastSubject('before', programOf(before))]),
    ...s3Peers.filter((peer) => chosen.has(peer) && isInstalled(peer)).map(peerSubject),
  ]
}

await runInScratch(tmpdir(), async (scratch) => {
  const entries = subjectsOf().map((subject): [Subject, Footprint] => [subject, { starts: [], trees: [] }])
  const turn = async <T>(subject: Subject, part: string, measure: (directory: string) => Promise<T>): Promise<T> => {
    const result = await alone(join(scratch, subject.name), measure)
    say(`${subject.name}, ${part}: ${JSON.stringify(result)}`)
    return result
  }
  for (let round = 0; parts.has('start') && round < rounds; round++) {
    for (const [subject, { starts }] of round % 2 === 0 ? entries : entries.toReversed()) {
      starts.push(await turn(subject, 'start', (at) => measureStart(subject, at, round === 0)))
    }
  }
  for (const [subject, footprint] of entries) {
    if (parts.has('idle')) footprint.idle = await turn(subject, 'idle', (at) => measureIdle(subject, at, seconds))
    if (subject.name !== 'holdfast') continue
    if (parts.has('ls')) footprint.ls = await turn(subject, 'ls', (at) => measureLs(subject, at))
    for (const files of parts.has('put-r') ? fileCounts : []) {
      footprint.trees.push(await turn(subject, 'put-r', (at) => measureTreePut(subject, at, files)))
    }
  }
  const stores = new Map(entries.map(([{ name }, footprint]) => [name, footprint]))
  const idle = { fromSecond: idleAfterSeconds, untilSecond: idleAfterSeconds + seconds }
  if (parts.has('idle'))
    process.stdout.write(`Idle: from ${idle.fromSecond} to ${idle.untilSecond} s after the start\n\n`)
  process.stdout.write(showFootprints(stores, fileCounts))
  say(`results in ${writeResults('footprint', { ...circumstances(), idle, stores: Object.fromEntries(stores) })}`)
})
