/** Ceph's erasure-coded pool in the erasure benchmark, with its default plugin and one OSD for each Holdfast node. */

import type { ChildProcess } from 'node:child_process'
import { type CodedFigures, layout } from '../erasure/plan.ts'
import { median, pause } from '../lib/figures.ts'
import { endProcess, outputOf } from '../lib/processes.ts'
import { Ceph, dataBytesOf, fillForRepair, loseOsd, numberAfter } from './ceph.ts'

const objectBytes = 4 << 20

async function readRate(ceph: Ceph, seconds: number, rounds: number): Promise<number> {
  const rates: number[] = []
  for (let round = 0; round < rounds; round++) {
    const text = await outputOf(ceph.client('bench', `${seconds}`, 'seq', '-t', '16'))
    rates.push((numberAfter(text, /Total reads made/) * objectBytes) / 1e6 / numberAfter(text, /Total time run/))
  }
  return median(rates)
}

export async function cephErasure(
  directory: string,
  bytes: number,
  seconds: number,
  rounds: number,
): Promise<CodedFigures> {
  const { scheme, nodes } = layout
  const ceph = new Ceph(directory, { count: nodes, mebibytes: (Math.ceil(bytes / 2 ** 31) + 1) * 1024 })
  await ceph.start('together', scheme)
  await ceph.tool('ceph', 'config', 'set', 'mgr', 'mgr/telemetry/enabled', 'false', '--force')
  // By default the pool stops serving with only k shards left.
  await ceph.tool('ceph', 'osd', 'pool', 'set', 'bench', 'min_size', `${scheme.k}`)
  await fillForRepair(ceph, bytes / objectBytes)
  const healthyRate = await readRate(ceph, seconds, rounds)
  const stored = [...(await dataBytesOf(ceph)).values()].reduce((sum, one) => sum + one, 0)
  const rebuild = await loseOsd(ceph, nodes - 1)
  for (let osd = 0; osd < scheme.m; osd++) await endProcess(ceph.osdDaemons.get(osd) as ChildProcess, 'SIGKILL')
  const isServing = async (): Promise<boolean> => {
    const stat = await ceph.tool('ceph', 'pg', 'stat')
    return stat.includes('degraded') && !/peering|stale|down|activating/.test(stat)
  }
  while (!(await isServing())) await pause(500)
  const degradedRate = await readRate(ceph, seconds, rounds)
  return { space: stored / bytes, healthyRate, degradedRate, rebuild }
}
