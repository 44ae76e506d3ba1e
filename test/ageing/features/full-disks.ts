/** Fills the disks with large objects, and replaces them, so that the disks must reclaim space all the time. */

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { filesystemSpace } from '../../../src/drivers/fs/filesystem-space.ts'
import { httpOf, metricsOf } from '../../../src/main/local/node-http.ts'
import type { TestMachine } from '../../support/server/machines.ts'
import { ModelledBucket } from '../bucket.ts'
import type { Context, Feature } from '../types.ts'

const MiB = 2 ** 20
/** Small objects, indexes, backups and deleted data bring each disk from this share to `fillMin`. */
const liveShare = 0.62
const fillMin = 0.7
/** A machine that returns frees much at once, and needs a while to get its replicas again. */
const fullSamplesShareMin = 0.75
const writers = 4
const metrics = [
  ['extents compacted', /^holdfast_disk_compaction_extents_total\S* (\d+)$/m, 1],
  ['MiB freed by punching holes', /^holdfast_disk_punched_bytes_total\S* (\d+)$/m, MiB],
] as const

export function fullDisks(context: Context): Feature {
  const { cluster, tally, random } = context
  const { diskMiB, foreignMiB } = cluster.shape.sizes
  const disksEach = cluster.disks.length / cluster.machines.length
  const bucket = new ModelledBucket(context, 'large', 100)
  const keys = Array.from({ length: Math.round(disksEach * (liveShare * diskMiB - foreignMiB)) }, (_, at) => String(at))
  const put = (key: string): Promise<void> => bucket.put(key, random.next(), MiB / 2 + random.below(MiB))
  const counters = new Map<string, number>()
  const fills: number[] = []
  const fillAt = (share: number): number => fills.toSorted((a, b) => a - b)[Math.floor(share * fills.length)] ?? 0
  const describe = (): string =>
    `disks ${[0, 0.25, 0.5, 0.999].map((share) => Math.round(100 * fillAt(share))).join('/')} % full (least/quartile/median/most)`

  async function replace(): Promise<void> {
    const key = keys[random.below(keys.length)]!
    await context.pace()
    await bucket.get(key)
    if (random.chance(0.2)) await bucket.delete(key)
    await put(key)
  }

  async function countReclaimed({ name, file }: TestMachine): Promise<void> {
    const text = (await Promise.all(file.storage.map(({ address }) => metricsOf(httpOf(address), 5000)))).join('')
    for (const [event, pattern, unit] of metrics) {
      const found = pattern.exec(text)
      if (found === null) continue
      // A counter begins again at a restart.
      const value = Math.floor(Number(found[1]) / unit)
      tally.count(event, Math.max(0, value - (counters.get(name + event) ?? 0)))
      counters.set(name + event, value)
    }
  }

  async function measure(): Promise<void> {
    for (const disk of cluster.running.flatMap((machine) => cluster.disksOf(machine))) {
      const { free, total } = await filesystemSpace(disk)
      // The share counts from when the disks are full for the first time.
      if (fills.length > 0 || 1 - free / total >= fillMin) fills.push(1 - free / total)
      if (1 - free / total >= fillMin) tally.count('samples of a full disk')
    }
    await Promise.all(cluster.running.map(countReclaimed))
  }

  return {
    required: {
      'MiB freed by punching holes': [1, 0.5],
      'extents compacted': [0, 0.2],
      'samples of a full disk': [10, 10],
    },
    prepare: async () => {
      for (const disk of cluster.disks) await writeFile(join(disk, 'foreign'), Buffer.alloc(foreignMiB * MiB))
      await bucket.create()
      const left = [...keys]
      const write = async (): Promise<void> => {
        for (let key = left.pop(); key !== undefined; key = left.pop()) await put(key)
      }
      await Promise.all(Array.from({ length: writers }, write))
    },
    loops: [
      { pauseMs: 300, step: replace },
      { pauseMs: 2000, step: measure },
    ],
    finish: async () => {
      if (fillAt(1 - fullSamplesShareMin) < fillMin) throw new Error(`the fill was not held: ${describe()}`)
    },
    check: (store) => bucket.check(store, keys),
    describe,
  }
}
