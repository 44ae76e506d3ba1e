/**
 * Erasure coding at 4+2 against Ceph's erasure-coded pool: space, reads, rebuild, and the cost of conversion.
 *
 * Usage: npm run bench -- erasure [--part kernel,cluster,allocation] [--with ceph] [--objects 32] [--seconds 4] [--rounds 3]
 * bench/README.md describes the method.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import { plainKernel } from '../src/core/erasure/field.ts'
import { factorsFor } from '../src/core/erasure/matrix.ts'
import { createSimdKernel } from '../src/drivers/erasure/simd-kernel.ts'
import { StoreError } from '../src/model/errors.ts'
import { limits } from '../src/model/limits.ts'
import { type HoldfastFigures, holdfastAllocation, holdfastErasure, objectBytes } from './erasure/holdfast.ts'
import { type CodedFigures, layout } from './erasure/plan.ts'
import { circumstances, median, rounded, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { cephErasure } from './peers/ceph-erasure.ts'
import { cephVersion } from './peers/ceph.ts'

const { values } = parseArgs({
  options: {
    part: { type: 'string', default: 'kernel,cluster' },
    with: { type: 'string', default: '' },
    objects: { type: 'string', default: '32' },
    seconds: { type: 'string', default: '4' },
    rounds: { type: 'string', default: '3' },
  },
})
const chosen = wordsOf('--part', values.part, ['kernel', 'cluster', 'allocation'])
const withCeph = wordsOf('--with', values.with, ['ceph']).has('ceph')
const objects = countOf('--objects', values.objects)
const seconds = countOf('--seconds', values.seconds)
const rounds = countOf('--rounds', values.rounds)
if (withCeph && cephVersion() === undefined) throw new StoreError('USAGE', 'ceph-osd is not installed')

/** GB of data for each CPU second, when all m parity chunks are computed from whole chunks. */
function kernelRate(): number {
  const { k, m } = layout.scheme
  const kernel = createSimdKernel(plainKernel)
  const data = Array.from({ length: k }, () => randomBytes(limits.chunkBytesDefault))
  const rows = Array.from({ length: m }, (_, parity) => factorsFor(k, [...data.keys()], k + parity))
  const target = new Uint8Array(limits.chunkBytesDefault)
  const stripes = 40
  const rates = Array.from({ length: 5 }, () => {
    const before = process.cpuUsage()
    for (let i = 0; i < stripes; i++) for (const factors of rows) kernel.addProducts(target.fill(0), data, factors)
    const { user, system } = process.cpuUsage(before)
    return (stripes * k * target.length) / 1000 / (user + system)
  })
  return median(rates)
}

function goal(name: string, kind: 'at least' | 'at most', target: number, reached: number): string[] {
  const isMet = kind === 'at least' ? reached >= target : reached <= target
  return [name, `${kind} ${target}`, `${rounded(reached, 2)}`, isMet ? 'met' : 'missed']
}

function clusterGoals(ours: HoldfastFigures, ceph: CodedFigures | undefined): string[][] {
  const { quiet, converting, rebuild } = ours
  const note = converting.isThroughout ? '' : ' (conversion ended early)'
  return [
    goal('stored bytes per byte', 'at most', 1.55, ours.space),
    goal('the same with 5 MiB parts', 'at most', 1.55, ours.multipartSpace),
    goal('healthy reads, of replicated', 'at least', 0.95, ours.healthyRate / ours.replicatedRate),
    goal('degraded reads, of healthy', 'at least', 0.4, ours.degradedRate / ours.healthyRate),
    goal(`put p99 during conversion${note}`, 'at most', 1.5, converting.putP99Ms / quiet.putP99Ms),
    goal(`get p99 during conversion${note}`, 'at most', 1.5, converting.getP99Ms / quiet.getP99Ms),
    ...(ceph
      ? [goal('rebuild, of Ceph', 'at least', 1, rebuild.megabytesPerSecond / ceph.rebuild.megabytesPerSecond)]
      : []),
  ]
}

function rowOf(name: string, { space, healthyRate, degradedRate, rebuild }: CodedFigures): string[] {
  return [
    name,
    ...[rounded(space, 3), rounded(healthyRate), rounded(degradedRate), rebuild.megabytesPerSecond].map(String),
  ]
}

await runInScratch(tmpdir(), async (scratch) => {
  const kernel = chosen.has('kernel') ? kernelRate() : undefined
  const holdfast = chosen.has('cluster')
    ? await alone(join(scratch, 'holdfast'), (directory) => holdfastErasure(directory, objects, seconds, rounds))
    : undefined
  if (holdfast !== undefined) say(`holdfast: ${JSON.stringify(holdfast)}`)
  const ceph = withCeph
    ? await alone(join(scratch, 'ceph'), (directory) =>
        cephErasure(directory, 2 * objects * objectBytes, seconds, rounds),
      )
    : undefined
  const allocation = chosen.has('allocation')
    ? await alone(join(scratch, 'allocation'), (directory) => holdfastAllocation(directory, objects))
    : undefined
  const rows = [...(holdfast ? [rowOf('holdfast', holdfast)] : []), ...(ceph ? [rowOf('ceph', ceph)] : [])]
  const goals = holdfast ? clusterGoals(holdfast, ceph) : []
  if (allocation !== undefined) goals.push(goal('allocated bytes per byte', 'at most', 1.55, allocation.idle))
  if (kernel !== undefined) goals.push(goal('kernel, GB/s per core', 'at least', 1.2, kernel))
  if (rows.length > 0)
    process.stdout.write(`${table(['STORE', 'SPACE', 'HEALTHY MB/S', 'DEGRADED MB/S', 'REBUILD MB/S'], rows)}\n\n`)
  process.stdout.write(`${table(['GOAL', 'TARGET', 'REACHED', ''], goals)}\n`)
  const plan = { objects, seconds, rounds, cephVersion: withCeph ? cephVersion() : undefined }
  say(`results in ${writeResults('erasure', { ...circumstances(), ...plan, kernel, holdfast, ceph, allocation })}`)
})
